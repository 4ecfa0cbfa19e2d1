//go:build unix

package guard

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/cmd/highlander/internal/workdir"
)

// liveGuards has the PIDs of all guards of this process, so that killOrphans does not mistake a guard
// for an orphan. The lock is held while a guard is started, so that a new guard is never seen before
// its PID is recorded.
var liveGuards = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

// guardProcess is highlander's handle on one guard process. It queues orders even while that process is
// still starting, so the deadlines of its runs are renewed however long the start takes.
type guardProcess struct {
	orders  *orderQueue
	runs    *runTable
	ctx     context.Context // ends when the guard has died or is being killed
	cancel  context.CancelFunc
	cleaned sync.Once

	spawned  chan struct{} // closed when the process has started (pid) or failed to (spawnErr)
	pid      int
	spawnErr error
	ready    chan struct{} // closed when the guard has reported that it is ready for orders
	gone     chan struct{} // closed when the guard and its goroutines have ended
}

func newGuardProcess(opts Options) (*guardProcess, error) {
	orders, guardsEnd, err := newOrderQueue()
	if err != nil {
		return nil, fmt.Errorf("start the guard: %w", err)
	}
	p := &guardProcess{
		orders:  orders,
		runs:    newRunTable(orders),
		spawned: make(chan struct{}),
		ready:   make(chan struct{}),
		gone:    make(chan struct{}),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.send(guardproc.Message{Kind: guardproc.MsgSetup, Session: opts.Session, Inherited: opts.inheritedNumbers()})
	go p.serve(opts, guardsEnd)
	return p, nil
}

func (o Options) inheritedNumbers() []int { return slices.Sorted(maps.Keys(o.Inherited)) }

// serve starts the guard process, and then writes its orders and reads its reports until it has exited.
// guardsEnd is the guard's end of the socket for orders.
func (p *guardProcess) serve(opts Options, guardsEnd *os.File) {
	defer close(p.gone)
	defer p.runs.close()
	defer p.orders.close()
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer p.cancel()
	helpers.Go(func() { p.runs.followDeadlines(p.ctx) })

	cmd, reports, err := spawn(opts, guardsEnd)
	if err != nil {
		p.spawnErr = fmt.Errorf("start the guard: %w", err)
		close(p.spawned)
		return
	}
	p.pid = cmd.Process.Pid
	context.AfterFunc(p.ctx, func() { _ = cmd.Process.Kill() })
	helpers.Go(func() {
		defer p.kill() // deliver or flush fails only if the guard is frozen or dead
		// Start waits for spawned, so write MsgSetup, which names the server session, before closing
		// it. The guard can then end that session if highlander dies at any time after Start.
		err := p.orders.flush()
		close(p.spawned)
		if err == nil {
			p.orders.deliver(p.ctx)
		}
	})

	var r guardproc.Receiver
	for r.Receive(reports.Read, p.onReport) == nil {
	}
	_ = reports.Close()
	_ = cmd.Wait() // fails if ReapOrphans has already reaped the guard
	unregister(p.pid)
}

func (p *guardProcess) onReport(m guardproc.Message) {
	if m.Kind == guardproc.MsgReady {
		close(p.ready)
	} else {
		p.runs.dispatch(m)
	}
}

// spawn starts a guard process, and returns the read end of the pipe for its reports. orders is the
// guard's end of the socket for orders; spawn closes it.
func spawn(opts Options, orders *os.File) (*exec.Cmd, *os.File, error) {
	defer func() { _ = orders.Close() }()
	reports, guardsEnd, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = guardsEnd.Close() }()
	markInheritedCloseOnExec()

	cmd := exec.Command(guardproc.Self())
	cmd.Args = []string{os.Args[0], guardproc.GuardMode}
	if opts.Session.Server != "" {
		cmd.Args = append(cmd.Args, guardproc.SessionMode)
	}
	cmd.Env = guardproc.Environ(workdir.Name())
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{orders, guardsEnd, opts.Port}
	if opts.Port == nil {
		cmd.ExtraFiles[2] = orders // a placeholder, because the guard expects an open descriptor at this number
	}
	for _, fd := range opts.inheritedNumbers() {
		cmd.ExtraFiles = append(cmd.ExtraFiles, opts.Inherited[fd])
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := startRegistered(cmd); err != nil {
		_ = reports.Close()
		return nil, nil, err
	}
	return cmd, reports, nil
}

func startRegistered(guard *exec.Cmd) error {
	liveGuards.Lock()
	defer liveGuards.Unlock()
	if err := guard.Start(); err != nil {
		return err
	}
	liveGuards.pids[guard.Process.Pid] = true
	return nil
}

func unregister(pid int) {
	liveGuards.Lock()
	defer liveGuards.Unlock()
	delete(liveGuards.pids, pid)
}

// awaitReady waits until the guard is ready for orders, or has died. It kills a guard that is not ready
// within startGrace.
func (p *guardProcess) awaitReady() {
	defer time.AfterFunc(startGrace, p.kill).Stop()
	select {
	case <-p.ready:
	case <-p.gone:
	}
}

func (p *guardProcess) send(m guardproc.Message) { p.orders.add(order{data: guardproc.Append(nil, m)}) }
func (p *guardProcess) kill()                    { p.cancel() }
func (p *guardProcess) isDead() bool             { return p.ctx.Err() != nil }

func (p *guardProcess) hasStartedCommands() bool {
	l := p.runs.load()
	return l.running+l.detached > 0
}

func (p *guardProcess) cleanUp() error {
	if p.spawnErr != nil {
		return p.spawnErr
	}
	p.cleaned.Do(killOrphans)
	return ErrGuardDied
}
