package highlander

import (
	"context"
	"errors"
	"fmt"
	"time"

	"highlander/internal/hooks"
)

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

// inheritedReason returns the reason for the release of a job that its crontab has stopped, if
// that is not a shutdown.
func (l *life) inheritedReason() Reason {
	switch cause := context.Cause(l.ctx); {
	case l.kind.job == nil:
	case errors.As(cause, new(hooks.IneligibleError)):
		return ReasonIneligible
	case errors.Is(cause, ErrMoved):
		return ReasonMoved
	}
	return ""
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
	l.show(Stopping, l.held)
	l.child.stop(cause)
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
	if !l.await(left, false, cause) {
		return l.abandoning
	}
	l.stopped()
	return l.lost
}

// stopped forgets a child that has returned after it was told to stop.
func (l *life) stopped() {
	l.emit(EventStopped, l.forgetChild().err)
}

// lost forgets the lost lease and waits for the lease again. No child runs.
func (l *life) lost() step {
	closed := errors.Is(l.held.lease.Err(), ErrClosed)
	_ = l.releaseWithin(0) // the lease is gone already; the cluster can now forget it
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

// noteDone records how a child that is done has ended.
func (l *life) noteDone(run *childRun) {
	l.finished = run
	switch l.doneReason() {
	case ReasonFinished:
		l.held.update((*failureSeries).noteRecovery)
	case ReasonFailed:
		failure, _ := l.recordFailure(run.err, (*failureSeries).noteFailure)
		hooks.RaiseAlarm(l.ctx, hooks.NodeOf(l.cluster), l.spec.ID, failure, true)
	}
}

// doneReason returns the reason for releasing the lease of a child that is done.
func (l *life) doneReason() Reason {
	err := l.finished.err
	if err == nil {
		return ReasonFinished
	}
	if l.ctx.Err() != nil && errors.Is(err, l.ctx.Err()) { // the child looked at Serve's ctx, too
		return ReasonStopped
	}
	return ReasonFailed
}

// releasing releases the lease, and Serve returns.
func (l *life) releasing() step {
	if l.held.reason == "" && l.above.isRemoved() { // so that status reports no problem until the id is forgotten
		l.held.reason = ReasonFinished
	}
	l.releaseLeaseWith(l.releaseBeforeReturn)
	return nil
}

// releaseLease releases the lease for the next node.
func (l *life) releaseLease() { l.releaseLeaseWith(l.release) }

func (l *life) releaseLeaseWith(release func() error) {
	l.show(Stopping, l.held)
	l.held.setCondition(l.held.reason)
	l.demote()
	if l.leaseEnded() {
		l.emit(EventLost, l.lossCause())
		_ = l.releaseWithin(0) // nothing is left to release
	} else {
		err := release()
		if err != nil {
			l.logger().Warn("the cluster did not confirm the release; others may have to wait for the lease to run out", "error", err)
		}
		l.emit(EventReleased, err)
	}
	l.letGo()
}

// demote has this node go last, if it gives the id up because of a move or failures.
func (l *life) demote() {
	switch l.held.reason {
	case ReasonMoved:
		l.lastUntil = time.Now().Add(max(hooks.DemotionAfterMove, time.Until(l.lastUntil)))
	case ReasonFailed, ReasonUnhealthy:
		l.lastUntil = time.Now().Add(max(hooks.DemotionAfterFailure, l.held.goLastFor))
	}
}

// release tells the cluster that the lease is free, and waits for the answer until the node's deadline
// for a stop. It does so even if ctx has ended. The child has returned.
func (l *life) release() error { return l.releaseWithin(l.held.lease.ReleaseTimeout()) }

func (l *life) releaseWithin(timeout time.Duration) error {
	silence := fmt.Errorf("no answer within %v: %w", timeout.Round(time.Millisecond), context.DeadlineExceeded)
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(l.ctx), timeout, silence)
	defer cancel()
	return l.held.lease.Release(ctx)
}

// releaseBeforeReturn is release, but then waits on until ctx ends or the time to ride out an outage
// is up. The process may exit when Serve returns, and the result of the child would be lost.
func (l *life) releaseBeforeReturn() error {
	err := l.release()
	if err == nil || l.ctx.Err() != nil {
		return err
	}
	left := l.held.lease.RideLeft()
	if left == 0 {
		return err
	}

	l.show(Stopping, nil) // a probe would take the expired lease for an overrun
	l.logger().Warn("waiting for the server, to record how the child has ended", "until", time.Now().Add(left).Truncate(time.Second))
	ctx, cancel := context.WithTimeout(l.ctx, left)
	defer cancel()
	return l.held.lease.Release(ctx)
}

// letGo forgets a lease that was released.
func (l *life) letGo() {
	l.lastSeries = *l.held.snapshot()
	close(l.held.givenUp)
	l.held = nil
	localLeases.remove(l.localID())
	l.show(Stopping, nil)
}
