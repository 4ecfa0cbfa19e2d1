//go:build unix

package guardproc

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// stepsPerCollection is how many iterations of the event loop pass between garbage collections.
// [Environ] explains why a guard does not collect automatically.
const stepsPerCollection = 200

// hangInterval is how often a guard sends MsgHanging while the start of a command is blocked.
const hangInterval = Instant(time.Second)

// guard is the state of a guard process. The goroutine that calls serve owns it. That goroutine never
// blocks on a command or on highlander, so that one run cannot delay the deadline of another run.
type guard struct {
	orders    orderSocket
	receiver  Receiver
	reports   reportPipe
	session   Session
	inherited []int       // the number that each inherited descriptor must have in a command
	bootTimer bootTimer   // fires when the event loop must run again
	pollTimer *time.Timer // used instead of bootTimer if that cannot be set
	steps     int         // iterations of the event loop since the last garbage collection

	runs         []*run // in the order in which their MsgStart arrived
	tracker      tracker
	starting     *run           // the run that the main thread is starting, or nil
	reportHangAt Instant        // when to send MsgHanging if that start has not finished
	launches     chan<- *launch // passes a command to the main thread, which starts it
}

// serve is the guard's event loop. It returns when highlander has died and all commands have ended.
func (g *guard) serve(readable <-chan struct{}, children <-chan os.Signal, launched <-chan launchResult) {
	for g.step(); !g.reports.highlanderDied || len(g.runs) > 0; g.step() {
		select {
		case <-readable:
		case <-children:
		case <-g.bootTimer.fired:
		case <-g.pollTimer.C:
		case result := <-launched:
			g.onLaunched(result)
		}
	}
}

// step is one iteration of the event loop. It reads orders, reaps children, checks every run, writes
// reports, begins the next start, and sets the timer for the next step.
func (g *guard) step() {
	// Read the clock before the orders. In the opposite order, a guard that stalls between the two
	// would compare a late time with an old deadline, and kill a command whose renewed deadline is
	// already waiting in the socket.
	at := Now()
	g.readOrders()
	g.tracker.reap()

	g.reportHangingStart(at)
	next := never
	for _, r := range g.runs {
		next = min(next, r.check(at))
	}
	g.runs = slices.DeleteFunc(g.runs, func(r *run) bool { return r.gone })
	if g.reports.flush(); g.reports.full {
		next = min(next, at+Instant(CheckInterval))
	}

	if g.steps++; g.starting == nil {
		g.collectGarbage()
		g.startNext()
	}
	if g.starting != nil {
		next = min(next, g.reportHangAt)
	}
	if next != never {
		g.wakeAt(next)
	}
}

// reportHangingStart sends MsgHanging, with the path on which the main thread is blocked, if the
// current start is taking long. It does so for every run that has not started yet, because they all
// wait for that thread.
func (g *guard) reportHangingStart(at Instant) {
	if g.starting == nil || at < g.reportHangAt {
		return
	}

	g.reportHangAt = at + hangInterval
	path := g.starting.launch.currentPath.Load()
	for _, r := range g.runs {
		if r.launch != nil && path != nil {
			r.reportUnlessFull(Message{Kind: MsgHanging, BlockedPath: *path})
		}
	}
}

// readOrders handles all orders that have arrived. An end of file or a read error means that highlander
// has died, and the guard then kills all commands.
func (g *guard) readOrders() {
	for !g.reports.highlanderDied {
		err := g.receiver.Receive(g.orders.read, g.handle)
		if err == syscall.EAGAIN {
			return
		}
		if err != nil && err != syscall.EINTR {
			g.reports.highlanderDied = true
			g.handle(Message{Kind: MsgSignal, Signal: syscall.SIGKILL})
		}
	}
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
		g.runs = append(g.runs, newRun(&launch{order: m, streams: g.orders.takeStreams(), inherited: g.inherited}, &g.reports))
	case MsgSignal:
		for _, r := range g.runs {
			r.orderSignal(m.Signal)
		}
	case MsgDeadline:
		if r := g.find(m.Run); r != nil {
			r.moveDeadline(m.Deadline, m.Issued)
		}
	case MsgStop:
		// Highlander may have sent MsgStop before it received MsgDetached. Ignore the order then,
		// because only daemons are left, and MsgStop does not apply to daemons.
		if r := g.find(m.Run); r != nil && !r.daemons.detached {
			r.orderStop()
		}
	case MsgStopDaemons:
		if r := g.find(m.Run); r != nil {
			r.daemons.spareShared = m.SpareShared
			r.orderStop()
		}
	}
}

// find returns the run with the given id, or nil if that run has ended.
func (g *guard) find(id RunID) *run {
	if i := slices.IndexFunc(g.runs, func(r *run) bool { return r.id == id }); i >= 0 {
		return g.runs[i]
	}
	return nil
}

// startNext passes the oldest waiting run to the main thread, which starts its command. The main thread
// must be idle.
func (g *guard) startNext() {
	if i := slices.IndexFunc(g.runs, (*run).isWaiting); i >= 0 {
		r := g.runs[i]
		r.tree = g.tracker.add(r.id, r.cgroup)
		g.starting, g.reportHangAt = r, Now()+hangInterval
		g.launches <- r.launch
	}
}

func (g *guard) onLaunched(result launchResult) {
	r := g.starting
	g.starting = nil
	switch result.err {
	case nil:
		r.onStarted(result.pid, result.cgroup)
	// The deadline or the time for SIGKILL passed before the fork. Let the run wait for another start,
	// because a renewed deadline may have arrived meanwhile. If not, run.check cancels the run.
	case errTooLate:
		r.tree.remove()
		r.tree = nil
	default:
		errno, _ := errors.AsType[syscall.Errno](result.err)
		r.finish(cmp.Or(errno, syscall.EINVAL))
	}
}

func (g *guard) collectGarbage() {
	if g.steps >= stepsPerCollection {
		g.steps = 0
		runtime.GC()
	}
}

// wakeAt sets a timer so that step is called no later than at. Without a boot timer, the guard wakes at
// least every CheckInterval to read the clock, because Go's timers do not advance while the machine is
// suspended.
func (g *guard) wakeAt(at Instant) {
	if !g.bootTimer.set(at) {
		g.pollTimer.Reset(min(time.Duration(at-Now()), CheckInterval))
	}
}
