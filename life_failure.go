package highlander

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// yieldTime is how long a node whose child has failed lets other nodes queue up first.
const yieldTime = time.Second

// failing decides where and when a child that has ended by itself runs again.
func (l *life) failing() step {
	run := l.forgetChild()
	if check, ok := errors.AsType[hooks.IneligibleError](run.err); ok {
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
	if handOver, ok := errors.AsType[hooks.HandOverError](err); ok {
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
		l.policy.noteEscalation(l.tree.escalatedInRow)
		switch escalated.reason {
		case failedTooFast:
			v, refusal = tooFast, escalated.err
		case failedTooOften:
			v = max(v, tooOften)
		case singletonEnded:
		}
	}

	if v.isTooFast() && !l.policy.backsOff() {
		l.err = gaveUpError{cmp.Or(refusal, l.policy.refusal(v, l.spec.ID, err)), l.Singleton}
		l.emit(EventGaveUp, l.err)
		return l.releasing
	}
	return l.afterFailure(err, v, false)
}

// unhealthy stops a child that has failed its health checks, then decides where and when it
// runs again. This node still has the lease.
func (l *life) unhealthy() step {
	err := l.child.unhealthy
	l.reportFailure(hooks.WithOutput(fmt.Errorf("unhealthy: %w", err), l.spec.Service), (*failureSeries).noteUnhealthy)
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
	case refused && l.policy.backsOff():
		pause := l.policy.nextPause()
		l.emit(EventBackoff, err, inRow, slog.Duration("pause", pause.Round(time.Millisecond)))
		return l.yielding(pause)
	case (refused || unhealthy) && l.anotherNodeWaits():
		l.emit(EventHandOver, err, inRow)
		return l.yielding(0)
	}
	return l.starting
}

// handingOver returns the state that releases the lease of a job whose runs keep failing here.
func (l *life) handingOver(err hooks.HandOverError) step {
	return func() step {
		l.held.reason = ReasonFailed
		l.held.goLastFor = err.GoLastFor
		l.emit(EventHandOver, err)
		return l.yielding(0)
	}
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

// anotherNodeWaits reports whether the cluster knows of a node that would take the lease.
func (l *life) anotherNodeWaits() bool {
	holder, err := l.lookup()
	return err == nil && holder.Next != ""
}

// letOthersQueue waits until some node is next for the id, the id is free, or deadline has
// passed. On a server only the next node has a place in the queue, and the node that has just
// released the lease is the first to see that place vacant. Without this delay, two failing
// nodes could pass the lease back and forth while a good one waits.
func (l *life) letOthersQueue(deadline time.Time) {
	for time.Now().Before(deadline) {
		holder, err := l.lookup()
		if err != nil || holder.Next != "" || !retry.Sleep(l.ctx, holderPollInterval) {
			return
		}
	}
}

// recordFailure passes a failure of the child to note, which is a method of the series. It returns
// the failure as it is shown, and whether it begins a crash loop.
func (l *life) recordFailure(err error, note func(*failureSeries, failureEvent)) (_ Failure, beginsLoop bool) {
	if isTry := l.held.isTry.Load(); isTry != nil && (*isTry)() {
		note = (*failureSeries).noteUncounted
	}

	e := newFailureEvent(time.Now(), l.node, err)
	l.held.update(func(s *failureSeries) {
		wasLoop := s.isCrashLoop()
		note(s, e)
		e, beginsLoop = valueOf(s.last), s.isCrashLoop() && !wasLoop
	})
	return e.Failure, beginsLoop
}

// reportFailure is recordFailure, and raises the alarm when a crash loop begins.
func (l *life) reportFailure(err error, note func(*failureSeries, failureEvent)) {
	if failure, beginsLoop := l.recordFailure(err, note); beginsLoop {
		hooks.RaiseAlarm(l.ctx, hooks.NodeOf(l.cluster), l.spec.ID, failure, false)
	}
}

// reportRunEnd records the result of a run of a job, and raises the alarm if it is a new failure.
// The goroutine of the job calls it.
func (l *life) reportRunEnd(h *held, end hooks.RunEnd) {
	var last failureEvent
	h.update(func(s *failureSeries) {
		s.noteRunEnd(end)
		last = valueOf(s.last)
	})
	if end.Error != "" && !end.Corrects {
		hooks.RaiseAlarm(l.ctx, hooks.NodeOf(l.cluster), l.spec.ID, last.Failure, false)
	}
}
