package highlander

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/sys/boottime"
)

const (
	// exitGrace is how long the observer and the log can delay the exit of the process, once the
	// child's time to stop is up. The rest of the margin is for the exit itself, on a busy machine.
	exitGrace = hooks.ExitMargin / 2

	// lookEvery is how often the clock is read while a lease may run out. Go's timers stand
	// still while the machine is suspended, but leases run out all the same.
	lookEvery = 100 * time.Millisecond
)

// await waits until the child has returned, and returns true. If holding is true, this node has the lease,
// and await returns false when the lease ends. Otherwise it returns false when the child must be abandoned.
// When no time is left, it reports an overrun, and repeats that at growing intervals.
func (l *life) await(left func() time.Duration, holding bool, cause error) bool {
	var lost <-chan struct{}
	if holding {
		lost = l.held.lease.Done()
	}
	first, pause := true, max(l.shutdown(), time.Second)
	shutdownLeft := countdown(l.shutdownAfterLoss())
	interval := lookEvery
	if l.isFollower() { // there may be thousands: see untilLook
		interval = time.Second
	}
	for {
		var check checkResult
		look := min(left(), interval)
		switch {
		case holding:
			look = min(left(), l.untilLook())
		case l.isIdleJob():
			look = interval
		case !first:
			look = min(look, l.untilAbandon(shutdownLeft()))
		}
		select {
		case <-l.child.returned:
		case <-lost:
		case check = <-l.monitor.results:
		case <-time.After(look):
		}
		switch {
		case l.child.hasReturned():
			return true
		case holding && l.leaseEnded():
			return false
		case !holding && l.isIdleJob():
		case !holding && !first && l.untilAbandon(shutdownLeft()) == 0:
			return false
		case check.err != nil: // overrun has resumed the checks
			if l.handleFailedCheck(check); l.child.unhealthy != nil {
				l.hang()
			}
		case left() == 0:
			l.tree.hurry(cause)
			l.overrun(cause, holding, first)
			first, left, pause = false, countdown(pause), 2*pause
		}
		if !first && errors.Is(cause, ErrMoved) {
			l.hangIfTreeIsStuck()
		}
	}
}

// isIdleJob reports whether the child is a job without a run. Only our own code then keeps it from returning, as when
// the process is short of CPU time.
func (l *life) isIdleJob() bool {
	if l.kind.job == nil {
		return false
	}
	_, isWorking := l.kind.job.OldestCall()
	return !isWorking
}

// overrun reports a child that is still running when its time to stop is up. holding says
// whether this node still has the lease. If the lease is lost or the child is unhealthy,
// WithExitOnOverrun ends the process.
func (l *life) overrun(cause error, holding, first bool) {
	exit := !holding && l.options.exitOnOverrun
	attrs := []any{"cause", cause, "token", l.held.lease.Token()}
	switch {
	case exit:
		l.logger().Error("child is still running when its lease ends; the process ends unless the child returns at once", attrs...)
	case !holding && l.held.untilNextStart() > 0:
		l.show(Stopping, nil) // the liveness probe would fail for the expired lease
		l.logger().Warn("run is still going though its lease has ended; it has to return before the job is due again", attrs...)
	case !holding:
		l.logger().Error("child is still running though its lease has ended; another node may be running it too", attrs...)
	default:
		l.logger().Warn("child is still running after its time to stop; the lease is kept meanwhile", attrs...)
	}
	if !first {
		return
	}

	l.emit(EventOverrun, cause)
	switch {
	case l.child.unhealthy != nil:
		l.hang()
	case exit:
		l.exitUnlessReturned()
	case holding: // the child may have hung just before it was told to stop, and would keep the id for ever
		l.startChecks()
	}
}

// untilAbandon returns how much longer Serve waits for a child whose lease has expired, given what is left
// of the child's Shutdown.
func (l *life) untilAbandon(shutdownLeft time.Duration) time.Duration {
	// A guard kills commands, which includes the runs of a crontab, and an elector does no work.
	isCrontab := l.kind.job != nil && l.held.nextStart.Load() == nil
	if l.kind.isCommand || isCrontab || l.kind.isElector || l.options.exitOnOverrun {
		return hooks.LongestDuration
	}
	if l.kind.job == nil {
		return shutdownLeft
	}
	call, _ := l.kind.job.OldestCall()
	if call.ToldAt.IsZero() { // its time to stop has not begun
		return hooks.LongestDuration
	}
	return max(l.shutdown()-time.Since(call.ToldAt), l.held.untilNextStart())
}

// abandoning makes Serve return [ErrOverrun] although the child is still running.
func (l *life) abandoning() step {
	l.isAbandoned = true
	localLeases.markOverrun(l.processID(), 1)
	hooks.NodeOf(l.cluster).MustExit.Store(true)
	l.show(Stopping, l.held)
	if l.isFollower() { // the probes do not see its expired lease
		l.showHung(true)
	}
	err := overrunError{l.spec.ID, l.explainOverrun()}
	l.logger().Error("child has overrun its lease; the program must exit", "token", l.held.lease.Token(), "error", err.detail)
	return l.end(err)
}

// explainOverrun says what is still running, and which setting allows it more time.
func (l *life) explainOverrun() string {
	what, setting := "its function", "WithShutdown or ChildSpec.Shutdown"
	if l.kind.job != nil {
		call, _ := l.kind.job.OldestCall()
		what, setting = "its run for "+call.Tick.Format(time.RFC3339), "Job.Shutdown"
	} else if path, found := l.tree.stopping.anyRunning(); found {
		what = "its supervised child " + path
		if l.spec.Shutdown == 0 { // the tree has the time of its slowest child
			setting = "Child.Shutdown"
		}
	}
	return fmt.Sprintf("%s has not returned within %v; make it return when its context ends, or allow more time with %s",
		what, l.shutdownAfterLoss(), setting)
}

// awaitAbandoned completes the stop of an abandoned child, in case the program does not exit. Until then,
// the liveness probe fails, and no singleton of this process serves the id.
func (l *life) awaitAbandoned() {
	<-l.child.returned
	l.stopped()
	l.lost()
	l.show(Idle, nil)
	localLeases.markOverrun(l.processID(), -1)
}

type overrunError struct{ id, detail string }

func (e overrunError) Error() string { return fmt.Sprintf("%v: %q: %s", ErrOverrun, e.id, e.detail) }
func (overrunError) Unwrap() error   { return ErrOverrun }

// Is matches suture.ErrTerminateSupervisorTree, because suture restarts a service after any other error, and the
// program would never exit. It compares the text, as this package does not import suture.
func (overrunError) Is(target error) bool { return target.Error() == "tree should be terminated" }

// hang reports an unhealthy child whose time to stop is up.
func (l *life) hang() {
	l.showHung(true)
	l.held.setStuck(l.node, fmt.Errorf("the child is unhealthy and does not stop: %w", l.child.unhealthy))
	if !l.options.exitOnOverrun {
		l.logger().Error("unhealthy child does not return; restart this process", "token", l.held.lease.Token())
		return
	}
	l.logger().Error("unhealthy child does not return; ending the process", "token", l.held.lease.Token())
	l.exitUnlessReturned()
}

// hangIfTreeIsStuck is called during a move whose time is up. A tree whose other children have
// stopped does its work nowhere, so it is unhealthy, as it is when a child holds up a restart.
func (l *life) hangIfTreeIsStuck() {
	if err := l.tree.overruns.stuck(); err != nil && l.child.unhealthy == nil {
		l.stopChecks()
		l.child.unhealthy = err
		l.emit(EventUnhealthy, err)
		l.hang()
	}
}

// exitUnlessReturned ends the process, unless the child returns while the log is flushed.
func (l *life) exitUnlessReturned() {
	l.flush(exitGrace)
	if !l.child.hasReturned() {
		l.exit(1)
	}
}

// stopWithin returns how long before its expiry the lease has to be reported as lost: the time
// that the child needs, as far as the cluster allows.
func (l *life) stopWithin() time.Duration {
	shutdown := l.shutdownAfterLoss()
	needed := max(shutdown+l.margin(), shutdown) // the sum overflows if Shutdown is "for ever"
	if limit := hooks.NodeOf(l.cluster).MaxStopWithin; limit > 0 {
		return min(needed, limit)
	}
	return needed
}

// logStopLimit says so if a child whose lease is lost gets less than ChildSpec.Shutdown.
func (l *life) logStopLimit() {
	shutdown, afterLoss := l.shutdownAfterLoss(), l.stopWithin()-l.margin()
	if afterLoss >= shutdown {
		return
	}
	shutdown -= l.kind.killMargin
	afterLoss -= l.kind.killMargin
	l.logStep(slog.LevelInfo, "the shutdown time applies to planned stops; after a lost lease the child has only what is left of the lease",
		[]slog.Attr{slog.Duration("shutdown", shutdown), slog.Duration("after_loss", max(0, afterLoss))})
}

// timeToStop returns a function that says how much time a child has left to return once
// its lease is lost. If the cluster does not know when other nodes may start, that is
// ChildSpec.Shutdown.
func (l *life) timeToStop() (left func() time.Duration) {
	lease := l.held.lease
	if lease.Expires().IsZero() {
		return countdown(l.shutdown())
	}
	return func() time.Duration { return l.untilExit(lease.Expires()) }
}

// countdown returns a function that says how much is left of d, even if the wall clock is
// set. It goes by boottime, except in the virtual time of testing/synctest.
func countdown(d time.Duration) (left func() time.Duration) {
	begin, booted := time.Now(), boottime.Now()
	isVirtual := begin == begin.Round(0) //nolint:staticcheck // virtual time has no monotonic reading, which Equal ignores
	if isVirtual {
		return func() time.Duration { return max(0, d-time.Since(begin)) }
	}
	return func() time.Duration { return max(0, d-(boottime.Now()-booted)) }
}

// untilExit returns how long a child may run at most if its lease expires at a time.
func (l *life) untilExit(expires time.Time) time.Duration {
	return max(0, boottime.Until(expires)-l.margin())
}

// untilLook returns how long to wait before the next look at the clock while there is a lease.
//
// An early look only makes up for a cluster that is slow to notice a suspension, and thousands of singletons that each
// look ten times a second starve the renewals of their leases. So a singleton looks early only if it may have to end
// the process, and the jobs of a crontab or set leave that to the singleton above them.
func (l *life) untilLook() time.Duration {
	look := hooks.LongestDuration
	if l.options.exitOnOverrun && !l.isFollower() {
		look = lookEvery
	}
	if expires := l.held.lease.Expires(); !expires.IsZero() {
		look = min(look, l.untilExit(expires))
	}
	return look
}

// isFollower reports whether the child is a job of a named crontab or of a set: see [hooks.AsFollower].
func (l *life) isFollower() bool {
	return l.kind.job != nil && l.above.owner != nil && hooks.IsFollower(l.ctx)
}

// margin is how long before the end of the lease the process has to exit.
func (l *life) margin() time.Duration {
	if l.options.exitOnOverrun {
		return hooks.ExitMargin
	}
	return 0
}
