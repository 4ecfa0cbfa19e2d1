package cron

import (
	"cmp"
	"runtime/debug"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/base/safeerr"
)

// onResultTimeout is how long Scheduler.Serve waits for the last calls of Job.OnResult.
const onResultTimeout = 5 * time.Second

// newResultQueue returns the queue in which a job calls Job.OnResult.
func newResultQueue(p *plan) *async.Queue {
	return async.NewQueue(func(n int) {
		p.Logger.Error("Job.OnResult is too slow, and has missed results", "id", p.ID, "results", n)
	})
}

// noteResult keeps the result of e for Job.OnResult, which gets it after the next save. It takes the error value
// out of e, so that the job's last results do not keep the program's errors in memory.
func (m *stateMachine) noteResult(e *entry) {
	result := m.resultOf(*e)
	result.ID, result.Tick = m.plan.ID, result.Tick.In(m.plan.Zone)
	if result.Outcome.IsFailure() {
		result.Err = &runError{outcome: result.Outcome, text: cmp.Or(e.cause, result.Error), returned: e.err}
	}
	m.recorded, e.err = append(m.recorded, result), nil
}

// runError is the type of Result.Err. The error of Job.Run is not passed on bare, because its text may have a
// password, and because comparing two Results would panic if that error is a slice or a map.
type runError struct {
	outcome  Outcome
	text     string
	returned error
}

func (e *runError) Error() string { return safeerr.ForStorage(e.text) }

func (e *runError) Unwrap() (errs []error) {
	switch e.outcome {
	case TimedOut:
		errs = append(errs, ErrTimeout)
	case Interrupted:
		errs = append(errs, ErrInterrupted)
	}
	if e.returned != nil {
		errs = append(errs, e.returned)
	}
	return errs
}

// announceResults passes the results that have just been saved to Job.OnResult. It does not block.
func (h *holder) announceResults() {
	onResult, recorded := h.plan.OnResult, h.recorded
	h.recorded = nil
	if onResult == nil {
		return
	}

	for _, result := range recorded {
		h.resultQueue.Call(func() {
			defer func() {
				if value := recover(); value != nil {
					h.log.Error("Job.OnResult panicked", "error", &highlander.PanicError{Value: value}, "stack", string(debug.Stack()))
				}
			}()
			onResult(result)
		})
	}
}
