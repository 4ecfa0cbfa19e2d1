package cron

import (
	"runtime/debug"
	"time"

	"highlander"
	"highlander/internal/base/async"
)

// onResultTimeout is how long Scheduler.Serve waits for the last calls of Job.OnResult.
const onResultTimeout = 5 * time.Second

// newResultQueue returns the queue in which a job calls Job.OnResult.
func newResultQueue(p *plan) *async.Queue {
	return async.NewQueue(func(n int) {
		p.Logger.Error("Job.OnResult is too slow, and has missed results", "id", p.ID, "results", n)
	})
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
