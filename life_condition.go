package highlander

import "errors"

// setCondition tells the cluster how the child is doing, if that has changed.
func (l *life) setCondition(reason Reason) {
	condition := Condition{Reason: reason, Failures: l.failedInRow}
	setter, ok := l.held.lease.(ConditionSetter)
	if ok && condition != l.held.condition {
		l.held.condition = condition
		setter.SetCondition(condition)
	}
}

// noteDone records how a child that is done has ended.
func (l *life) noteDone(run *childRun) {
	l.finished = run
	switch l.doneReason() {
	case ReasonFinished:
		l.failedInRow = 0
	case ReasonFailed:
		l.failedInRow++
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
