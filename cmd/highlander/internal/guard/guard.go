//go:build unix

package guard

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/retry"
	"highlander/store"
)

func init() {
	if isGuard() {
		_ = os.WriteFile("/proc/self/comm", []byte("hl-guard"), 0) // for ps
		// The kernel sends the parent-death signal when the thread that forked ends, not
		// the process: keep main on the main thread. See golang/go#27505.
		runtime.LockOSThread()
	}
	if isExec() {
		// The parent-death signal survives an exec only on the main thread, which runs init.
		execMain()
	}
}

func isGuard() bool { return len(os.Args) == 2 && os.Args[1] == guardMode }

// Main becomes a guard in a process that was started as one, and does not return then.
// Call it first thing in main, and in TestMain of tests that start guards. openStore opens
// the server of a Session.
func Main(openStore func(url string) (store.Store, error)) {
	if !isGuard() {
		return
	}
	guardMain(openStore)
	os.Exit(0)
}

// endSessionFor is how long to try to end the session. Its leases run out by themselves.
const endSessionFor = 10 * time.Second

func guardMain(openStore func(url string) (store.Store, error)) {
	keepFromChildren()
	ignoreSignals()
	unblockSignals()
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	_ = becomeSubreaper() // highlander has done the same without an error
	g := &guard{reports: gob.NewEncoder(os.NewFile(fdReports, "reports")), timer: time.NewTimer(lookEvery)}
	orders := make(chan message, 2*startGrace/lookEvery) // room for what comes while a command starts
	go func() {
		defer close(orders)
		receive(os.NewFile(fdOrders, "orders"), func(m message) {
			if m.Kind == msgStart || m.Kind == msgDeadline {
				g.newest.Store(int64(m.Deadline))
			}
			orders <- m
		})
	}()
	_ = g.reports.Encode(message{Kind: msgReady})
	g.serve(orders, children)
	if g.session.AfterGroup {
		awaitGroup()
	} else {
		_ = unix.Close(fdPort) // the embedded cluster now sees that this node has ended
	}
	g.cgroup.remove()
	for _, stream := range []*os.File{os.Stdin, os.Stdout, os.Stderr} {
		_ = stream.Close() // a reader of the output may wait for its end
	}
	for i := range g.inherited {
		_ = unix.Close(fdInherited + i)
	}
	if g.session.Server == "" {
		return
	}
	server, err := openStore(g.session.Server)
	if err != nil { // unlikely: highlander has opened the same URL
		return
	}
	defer server.Close()
	ctx, cancel := context.WithTimeout(context.Background(), endSessionFor)
	defer cancel()
	pause := retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for store.EndNode(ctx, server, g.session.Node) != nil && pause.Sleep(ctx) {
	}
}

// guard runs in a process of its own, and there on the main goroutine, which is locked to the
// main thread. It has one command at a time.
type guard struct {
	reports   *gob.Encoder // errors are ignored: if highlander is gone, the orders end, too
	session   Session
	inherited []int        // the numbers of Options.Inherited
	timer     *time.Timer  // when to look again
	newest    atomic.Int64 // the last deadline that highlander has sent, which may wait in the orders

	tree     *tree // the command and all it forked; nil if nothing is left
	cgroup   cgroup
	command  Command
	keep     bool // what the main process leaves behind keeps running
	deadline instant
	expired  bool    // the deadline has passed while the command ran
	killAt   instant // never until the command was told to stop
}

// serve returns when highlander has died, and the command is gone.
func (g *guard) serve(orders <-chan message, children <-chan os.Signal) {
	for orders != nil || g.tree != nil {
		select {
		case m, ok := <-orders:
			if !ok {
				orders, g.killAt = nil, now()
			}
			g.handle(m)
		case <-children:
		case <-g.timer.C:
		}
		g.look()
	}
}

func (g *guard) handle(m message) {
	switch m.Kind {
	case msgSetup:
		g.session = m.Session
		g.inherited = m.Inherited
	case msgStart:
		g.start(m)
	case msgDeadline:
		g.look() // at the old deadline first: a highlander that was frozen sends a new one
		g.deadline = instant(g.newest.Load())
	case msgSignal:
		switch {
		case g.tree == nil:
		case m.Signal == syscall.SIGKILL:
			g.killAt = now()
		default:
			g.tree.signalMain(m.Signal)
		}
	case msgStop:
		if g.tree != nil && g.killAt == never {
			g.stop()
		}
	}
}

func (g *guard) start(m message) {
	command, err := resolve(m.Command, len(g.inherited) > 0)
	if m.Deadline.passed() { // highlander may have been frozen since it was given the lease
		_ = g.reports.Encode(message{Kind: msgGone, Expired: true})
		return
	}
	var started *tree
	if err == nil {
		started, err = startTree(command, commandFiles(g.inherited), m.Cgroup)
	}
	if err != nil {
		errno := syscall.EINVAL
		errors.As(err, &errno)
		_ = g.reports.Encode(message{Kind: msgGone, Errno: errno})
		return
	}

	g.tree = started
	g.cgroup = m.Cgroup
	g.command = command
	g.keep = m.Keep
	g.expired = false
	g.killAt = never
	g.deadline = instant(g.newest.Load()) // the start may have taken long
	_ = g.reports.Encode(message{Kind: msgStarted, PID: started.leader})
}

// stop tells the command to stop, and schedules SIGKILL.
func (g *guard) stop() {
	g.killAt = now() + instant(max(g.command.Shutdown, 0))
	g.sendStopSignal()
	if g.keep && g.tree.ended {
		g.tree.stopOtherGroups(g.stopSignal())
	}
}

// sendStopSignal signals the process group, or the main process while that is to stop first.
func (g *guard) sendStopSignal() {
	if g.waitsForMain() {
		g.tree.signalMain(g.stopSignal())
	} else {
		g.tree.signalGroup(g.stopSignal())
	}
	g.tree.signalGroup(syscall.SIGCONT) // a suspended process handles no signal
}

func (g *guard) stopSignal() syscall.Signal { return cmp.Or(g.command.StopSignal, syscall.SIGTERM) }
func (g *guard) waitsForMain() bool         { return g.command.SignalMain && !g.tree.ended }

// look finds out what has become of the command, and does what is due. It is called after each
// event.
func (g *guard) look() {
	if g.tree == nil {
		return
	}
	exit, died, left := g.tree.reap()
	if exit != nil {
		exit.BeforeDeadline = !g.expired
		_ = g.reports.Encode(message{Kind: msgExited, Exit: *exit, Others: left})
	}
	if !left {
		g.tree = nil
		_ = g.reports.Encode(message{Kind: msgGone, Expired: g.expired})
		return
	}
	switch { // the main process may have left others behind
	case exit == nil, g.killAt == never && g.keep:
	case g.killAt == never:
		g.stop()
	case g.command.SignalMain:
		g.sendStopSignal()
	}
	if g.deadline.passed() { // highlander is frozen: it has neither renewed the lease nor ended the command
		g.expired, g.killAt = true, g.deadline
	}
	again := time.Duration(min(g.killAt, g.deadline) - now())
	if again <= 0 {
		g.tree.kill()
		again = lookEvery
	} else if died && g.killAt != never && !g.waitsForMain() {
		g.tree.stopOrphans(g.stopSignal())
	}
	g.timer.Reset(min(again, lookEvery))
}

// signalMain sends sig to the main process, unless that was reaped.
func (t *tree) signalMain(sig syscall.Signal) {
	if !t.ended {
		_ = unix.Kill(t.leader, sig)
	}
}

// exitOf returns how a process ended, with the exit code that a shell would report.
func exitOf(status unix.WaitStatus) *Exit {
	if status.Signaled() {
		return &Exit{Code: 128 + int(status.Signal()), Signal: status.Signal()}
	}
	return &Exit{Code: status.ExitStatus()}
}
