//go:build unix

package guardproc

import (
	"cmp"
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

// guard is the state of a guard process, which has one command at a time. The goroutine that calls
// serve owns it.
type guard struct {
	read       func([]byte) (int, error) // reads orders; it returns EAGAIN instead of blocking
	orders     Receiver
	abandoned  bool         // the orders have ended: highlander has died
	reports    io.Writer    // errors are ignored: if highlander is gone, the orders end, too
	mainThread func(func()) // calls a function on the main thread
	session    Session
	inherited  []int       // the numbers that commands expect for the inherited descriptors
	bootTimer  bootTimer   // when to check again
	pollTimer  *time.Timer // takes the place of a bootTimer that cannot be set

	tree     *tree // the command and all it forked; nil if nothing is left
	cgroup   Cgroup
	link     lifeLink
	command  Command
	keep     bool // what the main process leaves behind keeps running
	deadline Instant
	overdue  bool    // the deadline had passed when this step began
	expired  bool    // the deadline has passed while the command ran
	killAt   Instant // never until the command was told to stop
}

// serve returns when highlander has died, and the command is gone.
func (g *guard) serve(readable <-chan struct{}, children <-chan os.Signal) {
	for !g.abandoned || g.tree != nil {
		select {
		case <-readable:
		case <-children:
		case <-g.bootTimer.fired:
		case <-g.pollTimer.C:
		}
		g.step()
	}
}

// step does what is due after an event.
func (g *guard) step() {
	g.overdue = g.deadline.Passed()

	// All orders are read before the check, as the start of a command may take longer than its
	// first deadline.
	for !g.abandoned {
		err := g.orders.Receive(g.read, g.handle)
		if err == syscall.EAGAIN {
			break
		}
		if err != nil && err != syscall.EINTR {
			g.abandoned, g.killAt = true, now()
		}
	}
	g.check()
}

func (g *guard) report(m Message) { _ = Send(g.reports, m) }

// reportGone tells highlander, and the other nodes of this host, that nothing of the command is left.
func (g *guard) reportGone(m Message) {
	g.link.remove()
	m.Kind = MsgGone
	g.report(m)
}

func (g *guard) handle(m Message) {
	switch m.Kind {
	case MsgSetup:
		g.session = m.Session
		g.inherited = m.Inherited
		for i := range m.Inherited {
			syscall.CloseOnExec(fdInherited + i)
		}
	case MsgStart:
		g.start(m)
	case MsgDeadline:
		if !g.overdue { // else this guard was frozen, and another node may have taken over
			g.deadline = m.Deadline
		}
	case MsgSignal:
		switch {
		case g.tree == nil:
		case m.Signal == syscall.SIGKILL:
			g.killAt = now()
		default:
			g.tree.signalMain(m.Signal)
		}
	case MsgStop:
		if g.tree != nil && g.killAt == never {
			g.stop()
		}
	}
}

func (g *guard) start(m Message) {
	g.link = holdLifeLink(m.LifeLink)
	command, err := resolve(m.Command, m.Paths, len(g.inherited) > 0)
	if m.Deadline.Passed() { // highlander may have been frozen since it was given the lease
		g.reportGone(Message{Expired: true})
		return
	}
	var started *tree
	if err == nil {
		g.mainThread(func() { started, err = startTree(command, commandFiles(g.inherited), m.Cgroup) })
	}
	if err != nil {
		errno, _ := errors.AsType[syscall.Errno](err)
		g.reportGone(Message{Errno: cmp.Or(errno, syscall.EINVAL)})
		return
	}

	g.tree = started
	g.cgroup = m.Cgroup
	g.command = command
	g.keep = m.Keep
	g.overdue, g.expired = false, false
	g.killAt = never
	g.deadline = m.Deadline
	g.report(Message{Kind: MsgStarted, PID: started.leader})
}

// stop tells the command to stop, and schedules SIGKILL.
func (g *guard) stop() {
	g.killAt = now() + Instant(max(g.command.Shutdown, 0))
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

// check finds out what has become of the command, and stops or kills it if that is due.
func (g *guard) check() {
	if g.tree == nil {
		return
	}
	exit, died, left := g.tree.reap()
	if exit != nil {
		exit.BeforeDeadline = !g.expired
		g.report(Message{Kind: MsgExited, Exit: *exit, Others: left})
	}
	if !left {
		g.tree = nil
		g.reportGone(Message{Expired: g.expired})
		return
	}
	switch { // the main process may have left others behind
	case exit == nil, g.killAt == never && g.keep:
	case g.killAt == never:
		g.stop()
	case g.command.SignalMain:
		g.sendStopSignal()
	}

	// The clock is read once: a command that is killed at its deadline must be reported as expired.
	checkedAt := now()
	if checkedAt >= g.deadline { // highlander is frozen: it has neither renewed the lease nor ended the command
		g.expired, g.killAt = true, g.deadline
	}
	next := min(g.killAt, g.deadline)
	if checkedAt >= next {
		g.tree.kill()
		next = now() + Instant(CheckInterval)
	} else if died && g.killAt != never && !g.waitsForMain() {
		g.tree.stopOrphans(g.stopSignal())
	}
	g.wakeAt(next)
}

// wakeAt makes the guard take a step at the given instant at the latest. Without a boot timer the
// guard has to poll its clock, since Go's timers stand still while the machine is suspended.
func (g *guard) wakeAt(at Instant) {
	if !g.bootTimer.set(at) {
		g.pollTimer.Reset(min(time.Duration(at-now()), CheckInterval))
	}
}

// signalMain sends sig to the main process, unless that was reaped.
func (t *tree) signalMain(sig syscall.Signal) {
	if !t.ended {
		_ = syscall.Kill(t.leader, sig)
	}
}

// exitOf returns how a process ended, with the exit code that a shell would report.
func exitOf(status syscall.WaitStatus) *Exit {
	if status.Signaled() {
		return &Exit{Code: 128 + int(status.Signal()), Signal: status.Signal()}
	}
	return &Exit{Code: status.ExitStatus()}
}
