package highlander

import (
	"errors"

	"highlander/internal/monitoring"
)

// setCondition tells the cluster how the child is doing, if that has changed.
func (h *held) setCondition(reason Reason) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.publish(Condition{Reason: reason, Failures: h.series.onNode})
}

// publish sends a condition with the last failure, unless the cluster has that. The caller holds h.mu.
func (h *held) publish(condition Condition) {
	condition.Failure = h.series.failure()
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
		l.held.update((*failureSeries).noteRecovery)
	case ReasonFailed:
		failure, _ := l.recordFailure(run.err, (*failureSeries).noteFailure)
		monitoring.RaiseAlarm(l.ctx, l.spec.ID, failure, true)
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
