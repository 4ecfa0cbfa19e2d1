package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"highlander/internal/async"
	"highlander/internal/child"
	"highlander/internal/retry"
)

// life is one call of Serve, a state machine. Its states are the methods of type step. The
// goroutine of Serve runs them, and owns all fields:
//
//	joining -> waiting -> starting -> running -> failing -> starting ...    the child failed: restart
//	                                          |          -> releasing       too often within Window
//	                                          |          -> yielding        too often in a row
//	                                          |          -> handingOver     the runs of a job keep failing
//	                                          |          -> ineligible      a job may not start its run here
//	                                          -> unhealthy -> starting ...  no other node waits
//	                                          |            -> yielding      one does
//	                                          -> stopping -> releasing      ctx ended
//	                                          -> moving -> joining          another node is to run the child
//	                                          -> losing -> lost -> joining  the lease is lost
//	                                          -> done -> releasing          the child is done, then ctx ended, or WithReleaseWhenDone
//	                                                  -> lost -> joining    ... or the lease is lost
//	handingOver -> yielding -> joining                                      after the pause of WithBackoff, if any
//	joining, waiting, starting -> ineligible -> waiting                     the eligibility check fails, then passes
//	waiting -> done                                                         the child was done before that
//
// If the lease is lost or ctx ends before the child is started, lost or releasing follows. If the
// lease is lost while stopping, moving or unhealthy, losing follows. Only starting starts the
// child. The lease is released only when no child runs. After a panic, cleanUp releases it.
type life struct {
	*Singleton
	ctx          context.Context // of Serve
	held         *held           // nil without a lease
	child        *childRun       // nil unless it runs
	monitor      healthMonitor   // of child
	tree         treeLink        // of child
	finished     *childRun       // the last run of a child that is done
	policy       restartPolicy
	pauses       retry.Backoff // of WithBackoff; Max is zero without back-off
	restarting   bool          // the next start follows a failure
	isRecorded   bool          // the id has had a holder since Serve was called
	waitingSince time.Time     // for WithMaxWait
	err          error         // what Serve returns
}

// step is a state: it does its work and returns the next state, nil at the end.
type step func() step

// held is a lease and when we got it.
type held struct {
	lease Lease
	since time.Time

	moving chan struct{} // has an element when another node is to have the lease

	reason    Reason        // why the child does not run, for the release; empty if it runs or was shut down
	goLastFor time.Duration // after a failure, if the usual time is too short

	mu        sync.Mutex // guards what follows, as a job reports its runs from its own goroutine
	condition Condition  // as the cluster knows it
	series    failureSeries
}

// askToMove requests a hand-over. A child that is done does not move.
func (h *held) askToMove() {
	select {
	case h.moving <- struct{}{}:
	default: // asked already
	}
}

// releaseWithin is how long the cluster may take to release a lease.
const releaseWithin = 5 * time.Second

func newLife(ctx context.Context, s *Singleton) *life {
	log, maxBackoff := slog.Default(), time.Duration(0)
	if above := scopeOf(ctx); above.singleton == s {
		log, maxBackoff = above.plainLog, defaultMaxBackoff
	}
	if s.log == nil {
		s.log = async.Logger(log)
	}
	if s.options.maxBackoff != nil {
		maxBackoff = *s.options.maxBackoff
	}

	return &life{
		Singleton: s,
		ctx:       ctx,
		policy:    restartPolicy{limit: &restartLimit{max: s.spec.MaxRestarts, window: s.spec.Window}},
		pauses:    retry.Backoff{First: firstBackoff, Max: maxBackoff},
	}
}

// run goes through the states and returns what Serve returns.
func (l *life) run() error {
	defer l.flush(async.FlushTime)
	defer l.cleanUp()
	l.logStep(slog.LevelDebug, "singleton starts; its id is the uniqueness key", nil)
	l.logStopLimit()
	for next := step(l.joining); next != nil; {
		next = next()
	}
	return l.err
}

// joining decides whether this node joins the queue for the lease.
func (l *life) joining() step {
	if l.ctx.Err() != nil {
		return l.end(l.interrupted())
	}
	l.show(Waiting, nil)
	l.waitingSince = time.Now()
	if err := l.checkEligibility(l.ctx); err != nil && l.ctx.Err() == nil {
		l.emit(EventIneligible, err)
		return l.ineligible(err)
	}
	return l.waiting
}

// ineligible returns the state that stays out of the queue until the eligibility check passes.
// err is the last result of the check.
func (l *life) ineligible(err error) step {
	return func() step {
		l.show(Ineligible, nil)
		for err != nil {
			pause := l.options.eligibility.Interval
			if left, limited := l.waitLeft(); limited {
				if left == 0 {
					return l.end(fmt.Errorf("%w for child %q: %w", ErrIneligible, l.spec.ID, failure(err)))
				}
				pause = min(pause, left)
			}
			if !retry.Sleep(l.ctx, pause) {
				return l.end(l.interrupted())
			}
			_, lookupErr := l.lookup()
			if errors.Is(lookupErr, ErrClosed) { // no Acquire is there to notice
				return l.end(fmt.Errorf("highlander: child %q: %w", l.spec.ID, ErrClosed))
			}
			if err = l.checkEligibility(l.ctx); l.ctx.Err() != nil {
				return l.end(l.interrupted())
			}
			if l.isRecorded = l.isRecorded || lookupErr == nil; err != nil && errors.Is(lookupErr, ErrNotHeld) {
				l.recordIneligibility(err)
			}
		}
		l.emit(EventEligible, nil)
		return l.waiting
	}
}

// withdraw releases the lease because the eligibility check has failed with err.
func (l *life) withdraw(err error) step {
	l.emit(EventIneligible, err)
	l.held.reason = cmp.Or(l.held.reason, ReasonIneligible)
	l.releaseLease()
	return l.ineligible(err)
}

// waiting asks for the lease until it has it.
func (l *life) waiting() step {
	if l.ctx.Err() != nil {
		return l.end(l.interrupted())
	}
	l.show(Waiting, nil)
	l.emit(EventWaiting, nil)
	h := &held{moving: make(chan struct{}, 1)}
	lease, err := l.acquire(h.askToMove)
	var check child.IneligibleError
	switch {
	case err == nil:
	case l.ctx.Err() != nil:
		return l.end(l.interrupted())
	case errors.As(err, &check):
		l.emit(EventIneligible, check.Err)
		return l.ineligible(check.Err)
	case errors.Is(err, ErrHeld):
		return l.end(err)
	default:
		return l.end(fmt.Errorf("highlander: child %q: acquire the lease: %w", l.spec.ID, err))
	}
	h.lease, h.since = lease, time.Now()
	l.held, l.isRecorded = h, true
	l.inheritFailure()
	l.emit(EventAcquired, nil)
	if l.finished != nil {
		return l.done
	}
	return l.starting
}

// starting starts the child, unless the lease or ctx has ended, or this node is not eligible.
func (l *life) starting() step {
	ineligible := l.checkEligibility(l.ctx) // first: the lease may end while it runs
	switch {
	case l.leaseEnded():
		l.emit(EventLost, l.lossCause())
		return l.lost
	case l.ctx.Err() != nil:
		l.err = l.interrupted()
		return l.releasing
	case ineligible != nil:
		return l.withdraw(ineligible)
	}

	if l.restarting {
		l.restarting = false
		l.add(&l.restarts)
	}
	l.show(Running, l.held)
	l.emit(EventStarted, nil)
	l.startChild()
	l.startChecks()
	l.held.reason = ""
	l.held.setCondition("")
	return l.running
}

// running waits until the child has returned or has to stop. If several things happen at once, the
// first in this order counts: the child is done, the lease is lost, ctx ended, a move, the child
// failed, a health check failed. After a loss, ErrShutdown would tell the child that it still has the lease.
func (l *life) running() step {
	stable := l.stableTimer()
	for moves := false; ; {
		var check checkResult
		var look <-chan time.Time
		if l.options.exitOnOverrun && !l.held.lease.Expires().IsZero() { // the cluster may report the end of the lease too late
			look = time.After(l.untilLook())
		}
		select {
		case <-l.child.returned:
		case <-l.held.lease.Done():
		case <-l.ctx.Done():
		case <-l.held.moving:
			moves = true
		case check = <-l.monitor.results:
			if check.err == nil {
				l.handlePassedCheck()
			}
		case report := <-l.tree.reports:
			if l.handleTreeReport(report) {
				stable = l.stableTimer()
			}
		case <-look:
		case <-stable:
			l.showStable()
		}
		switch {
		case l.child.hasReturned() && l.kind.isDone(l.spec.Restart, l.child.err):
			l.noteDone(l.forgetChild())
			l.emit(EventDone, l.finished.err)
			return l.done
		case l.leaseEnded():
			return l.losing
		case l.ctx.Err() != nil:
			return l.stopping
		case moves:
			return l.moving
		case l.child.hasReturned():
			return l.failing
		case check.err != nil:
			l.handleFailedCheck(check)
		}
		if l.child.unhealthy != nil {
			return l.unhealthy
		}
	}
}

// stableTimer fires when the child has run for long enough for its failures not to be shown any more.
func (l *life) stableTimer() <-chan time.Time {
	hasFailed := l.held.snapshot().isFailing()
	if !hasFailed || l.options.health != nil { // with a health check, it takes one that passes
		return nil
	}
	return time.After(child.StableAfter)
}

// failing decides where and when a child that has ended by itself runs again.
func (l *life) failing() step {
	run := l.forgetChild()
	if check, ok := errors.AsType[child.IneligibleError](run.err); ok {
		return l.withdraw(check.Err)
	}

	err := run.err
	if err == nil {
		err = errReturned
	}
	escalated := escalationOf(l.kind, run)
	if escalated == nil || l.tree.reports == nil { // otherwise the supervisor has reported the failure
		l.add(&l.failures.Exits)
	}
	l.emit(EventFailed, err)
	if handOver, ok := errors.AsType[child.HandOverError](err); ok {
		return l.handingOver(handOver)
	}

	l.restarting = true
	v := l.policy.noteExit(time.Now(), run.err)
	if v == cleanExit {
		l.held.update((*failureSeries).noteCleanExit)
		return l.starting
	}

	l.held.reason = ReasonFailed
	l.reportFailure(err, (*failureSeries).noteFailure)

	// A supervisor within the child has made the restarts already: more would multiply the counts.
	var refusal error // of that supervisor, which names its child
	if escalated != nil {
		l.policy.noteEscalation(l.held.snapshot().onNode)
		switch escalated.reason {
		case invalidTree:
			l.err = escalated.err
			return l.releasing
		case failedTooFast:
			v, refusal = tooFast, escalated.err
		case failedTooOften:
			v = max(v, tooOften)
		case singletonEnded:
		}
	}

	if v.isTooFast() && l.pauses.Max == 0 {
		l.err = gaveUpError{cmp.Or(refusal, l.policy.refusal(v, l.spec.ID, err)), l.Singleton}
		l.emit(EventGaveUp, l.err)
		return l.releasing
	}
	return l.afterFailure(err, v, false)
}

// gaveUpError is the error of a singleton whose child has failed too often. ErrTooManyRestarts does
// not identify it, as the error of a child that is done may match that too.
type gaveUpError struct {
	error
	singleton *Singleton
}

func (e gaveUpError) Unwrap() error { return e.error }

// gaveUp reports whether Serve has returned err because the child has failed too often.
func (s *Singleton) gaveUp(err error) bool {
	e, ok := errors.AsType[gaveUpError](err)
	return ok && e.singleton == s
}

// unhealthy stops a child that has failed its health checks, then decides where and when it
// runs again. This node still has the lease.
func (l *life) unhealthy() step {
	err := l.child.unhealthy
	l.reportFailure(fmt.Errorf("unhealthy: %w", err), (*failureSeries).noteUnhealthy)
	return l.stopWithLease(ErrUnhealthy, func() step {
		l.held.reason = ReasonUnhealthy
		l.held.update((*failureSeries).noteUnhealthyStopped)
		l.restarting = true
		return l.afterFailure(err, l.policy.noteFailure(), true)
	})
}

// afterFailure returns the state that follows a failure with err. If v allows no restart, that is a
// back-off, or else a hand-over. An unhealthy child is handed over whatever the verdict. If neither
// is possible, the child is restarted all the same.
func (l *life) afterFailure(err error, v verdict, unhealthy bool) step {
	inRow := slog.Int("failures", l.policy.inRow)
	refused := !v.allowsRestart()
	switch {
	case l.leaseEnded() || l.ctx.Err() != nil: // starting deals with both
	case refused && l.pauses.Max > 0:
		pause := l.pauses.Next()
		l.emit(EventBackoff, err, inRow, slog.Duration("pause", pause.Round(time.Millisecond)))
		return l.yielding(pause)
	case (refused || unhealthy) && l.anotherNodeWaits():
		l.emit(EventHandOver, err, inRow)
		return l.yielding(0)
	}
	return l.starting
}

// yielding returns the state that releases the lease after a failure, and stays out of the queue
// for pause, or longer if other nodes need that to get ahead of this one.
func (l *life) yielding(pause time.Duration) step {
	return func() step {
		l.releaseLease()
		deadline := time.Now().Add(yieldTime)
		if pause > 0 {
			l.show(BackingOff, nil)
			retry.Sleep(l.ctx, pause)
		}
		l.show(Waiting, nil)
		l.letOthersQueue(deadline)
		return l.joining
	}
}

// stopping stops the child because ctx ended. This node still has the lease.
func (l *life) stopping() step {
	l.err = l.interrupted()
	run := l.child
	return l.stopWithLease(ErrShutdown, func() step {
		l.held.reason = l.inheritedReason()
		if l.kind.isFinal(run.err) {
			l.held.reason = ReasonFailed
			l.recordFailure(run.err, (*failureSeries).noteFailure)
		}
		return l.releasing
	})
}

// moving stops the child because another node is to run it, then waits for the
// lease again. This node still has the lease.
func (l *life) moving() step {
	return l.stopWithLease(ErrMoved, func() step {
		l.held.reason = ReasonMoved
		l.releaseLease()
		return l.joining
	})
}

// stopWithLease stops the child while this node has the lease. It returns next, or losing if
// the lease is lost meanwhile.
func (l *life) stopWithLease(cause error, next step) step {
	l.stopChecks()
	l.child.stop(cause)
	l.show(Stopping, l.held)
	l.emit(EventStopping, cause)
	if !l.await(countdown(l.plannedShutdown()), true, cause) {
		return l.losing
	}
	l.stopped()
	return next
}

// losing stops the child because the lease is lost, then reports the loss.
func (l *life) losing() step {
	cause := l.lossCause()
	l.stopChecks()
	l.tree.hurry(cause)
	told := l.child.stop(cause)
	left := l.timeToStop()
	l.show(Stopping, l.held)
	l.emit(EventLost, cause)
	if told {
		l.emit(EventStopping, cause)
	}
	l.await(left, false, cause)
	l.stopped()
	return l.lost
}

// lost forgets the lost lease and waits for the lease again. No child runs.
func (l *life) lost() step {
	closed := errors.Is(l.held.lease.Err(), ErrClosed)
	_ = l.release(0) // the lease is gone already; the cluster can now forget it
	l.letGo()
	switch {
	case l.ctx.Err() != nil:
		return l.end(l.interrupted())
	case closed:
		return l.end(fmt.Errorf("highlander: child %q: the lease ended: %w", l.spec.ID, ErrClosed))
	}
	return l.joining
}

// done keeps the lease of a child that has run, so that it runs nowhere else.
func (l *life) done() step {
	l.held.reason = l.doneReason()
	if l.options.releaseWhenDone {
		l.err = failure(l.finished.err)
		if l.held.reason == ReasonStopped {
			l.err = l.interrupted()
		}
		return l.releasing
	}
	l.held.setCondition(ReasonFinished) // also after an error, which shows in Failures: the child does not run
	l.show(Done, l.held)
	select {
	case <-l.held.lease.Done():
	case <-l.ctx.Done():
	}
	if l.leaseEnded() {
		l.emit(EventLost, l.lossCause())
		return l.lost
	}
	l.err = l.interrupted()
	return l.releasing
}

// releasing releases the lease, and Serve returns.
func (l *life) releasing() step {
	l.releaseLease()
	return nil
}

// releaseLease releases the lease for the next node.
func (l *life) releaseLease() {
	l.show(Stopping, l.held)
	l.held.setCondition(l.held.reason)
	l.demote()
	if l.leaseEnded() {
		l.emit(EventLost, l.lossCause())
		_ = l.release(0) // nothing is left to release
	} else {
		err := l.release(releaseWithin)
		if err != nil {
			l.logger().Warn("the cluster did not confirm the release; others may have to wait for the lease to run out", "error", err)
		}
		l.emit(EventReleased, err)
	}
	l.letGo()
}

// end makes Serve return err, from a state without a lease.
func (l *life) end(err error) step {
	l.err = err
	return nil
}

// await waits until the child has returned, and returns true. If holding is
// true, this node has the lease, and await returns false when the lease ends. When no time is left, it
// reports an overrun, and repeats that at growing intervals.
func (l *life) await(left func() time.Duration, holding bool, cause error) bool {
	var lost <-chan struct{}
	if holding {
		lost = l.held.lease.Done()
	}
	first, pause := true, max(l.spec.Shutdown, time.Second)
	for {
		var check checkResult
		look := min(left(), lookEvery)
		if holding {
			look = min(look, l.untilLook())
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

// stopped forgets a child that has returned after it was told to stop.
func (l *life) stopped() {
	l.emit(EventStopped, l.forgetChild().err)
}

// forgetChild forgets a child that has returned, and returns its run.
func (l *life) forgetChild() *childRun {
	run := l.child
	l.child = nil
	l.tree.hurry(nil) // frees the context
	l.stopChecks()
	l.showHung(false)
	l.held.setStuck(l.node, nil)
	l.noteRun(run)
	l.waitingSince = time.Now()
	return run
}

// leaseInfo describes the lease that this node holds.
func (l *life) leaseInfo() LeaseInfo {
	return LeaseInfo{ID: l.spec.ID, Node: l.node, Since: l.held.since, lease: l.held.lease}
}

// leaseContext returns the context of Serve, with the lease for [FromContext].
func (l *life) leaseContext() context.Context {
	info := l.leaseInfo()
	info.ofJob = l.kind.job != nil
	return child.WithHolder(l.ctx, childLease{info, l.held})
}

// release tells the cluster that the lease is free, and waits for the answer, but at most for
// timeout. It does so even if ctx has ended. The child has returned.
func (l *life) release(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), timeout)
	defer cancel()
	return l.held.lease.Release(ctx)
}

// letGo forgets a lease that was released.
func (l *life) letGo() {
	l.lastSeries = *l.held.snapshot()
	l.held = nil
	l.show(Stopping, nil)
}

// cleanUp keeps the order stop, wait, release if the cluster or a log handler panics in the
// goroutine of Serve: a supervisor may recover from that, and call Serve again. It also
// gives checks that were cancelled a moment to return.
func (l *life) cleanUp() {
	l.stopChecks()
	if l.child != nil {
		l.child.stop(ErrShutdown)
		<-l.child.returned
		l.forgetChild()
	}
	if l.held != nil {
		l.held.setCondition(ReasonFailed)
		_ = l.release(releaseWithin)
		l.letGo()
	}
	deadline := time.Now().Add(async.FlushTime)
	l.healthChecker.wait(deadline)
	l.eligibilityChecker.wait(deadline)
}

// leaseEnded reports whether the lease is lost or about to run out. It looks at the clock as
// well: when the machine was suspended, the cluster may be late to notice.
func (l *life) leaseEnded() bool {
	expires := l.held.lease.Expires()
	return isClosed(l.held.lease.Done()) || !expires.IsZero() && l.untilExit(expires) == 0
}

// lossCause returns the cause with which a child is told to stop when its lease is lost.
func (l *life) lossCause() error {
	if errors.Is(l.held.lease.Err(), ErrConflict) {
		return ErrConflict
	}
	return ErrLeaseLost
}

// interrupted is what Serve returns because ctx ended.
func (l *life) interrupted() error {
	return fmt.Errorf("%w of child %q: %w", ErrShutdown, l.spec.ID, l.ctx.Err())
}

// failure returns err, with which the child failed, in a form that does not match
// ErrShutdown. The child may run a Singleton of its own: when that one is shut
// down, its error must not make Serve look shut down.
func failure(err error) error {
	if errors.Is(err, ErrShutdown) {
		return errors.New(err.Error())
	}
	return err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
