package highlander

import "errors"

// setCondition tells the cluster how the child is doing, if that has changed.
func (l *life) setCondition(reason Reason) {
	l.held.mu.Lock()
	defer l.held.mu.Unlock()
	l.held.publish(Condition{Reason: reason, Failures: l.failedInRow})
}

// publish sends a condition with the last failure, unless the cluster has that. The caller holds h.mu.
func (h *held) publish(condition Condition) {
	condition.Failure = h.failure
	if setter, ok := h.lease.(ConditionSetter); ok && condition != h.condition {
		setter.SetCondition(condition)
	}
	h.condition = condition
}

// noteDone records how a child that is done has ended.
func (l *life) noteDone(run *childRun) {
	l.finished = run
	switch l.doneReason() {
	case ReasonFinished:
		l.failedInRow = 0
		l.held.lowerFailuresInRow(0)
	case ReasonFailed:
		l.failedInRow++
		l.noteFinalFailure(run.err)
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
