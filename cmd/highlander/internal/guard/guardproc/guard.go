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

// stepsPerCollection is how often a guard collects its garbage: see [Environ].
const stepsPerCollection = 200

// hangInterval is how often a guard reports a start that has not finished.
const hangInterval = Instant(time.Second)

// guard is the state of a guard process. The goroutine that calls serve owns it, and never waits
// for a command or for highlander, so that one run cannot delay the deadline of another.
type guard struct {
	orders    orderSocket
	receiver  Receiver
	reports   reportPipe
	session   Session
	inherited []int       // the numbers that commands expect for the inherited descriptors
	bootTimer bootTimer   // when to check again
	pollTimer *time.Timer // takes the place of a bootTimer that cannot be set
	steps     int         // since the last garbage collection

	runs         []*run // in the order of their arrival
	tracker      tracker
	starting     *run           // the run that the main thread is starting, or nil
	reportHangAt Instant        // when to report that start
	launches     chan<- *launch // to the main thread
}

// serve returns when highlander has died, and all commands are gone.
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

// step does what is due after an event.
func (g *guard) step() {
	// The clock is read before the orders, so a guard that stalls in between does not kill a command
	// whose next deadline has arrived.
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

// reportHangingStart tells the runs that have not started what the main thread waits for.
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
		if r := g.find(m.Run); r != nil && !r.daemons.detached { // the order may have crossed MsgDetached
			r.orderStop()
		}
	case MsgStopDaemons:
		if r := g.find(m.Run); r != nil {
			r.daemons.spareShared = m.SpareShared
			r.orderStop()
		}
	}
}

// find returns a run, or nil if it is gone.
func (g *guard) find(id RunID) *run {
	if i := slices.IndexFunc(g.runs, func(r *run) bool { return r.id == id }); i >= 0 {
		return g.runs[i]
	}
	return nil
}

// startNext hands the first run that waits to the main thread, which must be idle.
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
	case errTooLate: // it waits again, since a later deadline may have arrived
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

// wakeAt makes the guard take a step at the given instant at the latest. Without a boot timer the
// guard has to poll its clock, since Go's timers stand still while the machine is suspended.
func (g *guard) wakeAt(at Instant) {
	if !g.bootTimer.set(at) {
		g.pollTimer.Reset(min(time.Duration(at-Now()), CheckInterval))
	}
}
