package cron

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander/internal/crontab/cronline"
)

// A run of a Go program hangs if its time-out or an operator has stopped it, and it has not returned within
// Job.Shutdown. A goroutine cannot be killed, so the holder reports the run, and keeps it open in the state. It then
// goes on skipping ticks, and neither a retry nor another node starts beside it. A guard kills a command instead.

// hangsAt returns from when c counts as hanging, or the zero time if nothing but a shutdown, a move or a lost lease has
// stopped it.
func (h *holder) hangsAt(c call) time.Time {
	switch {
	case c.ToldAt.IsZero(), !h.runsFunctions, !slices.Contains(h.attempts, c.attempt): // the last only supervises daemons
		return time.Time{}
	case c.attempt.isStoppedByOperator, errors.Is(c.cause, ErrTimeout):
		return c.ToldAt.Add(h.control.Shutdown)
	case h.plan.Timeout > 0: // a shutdown or a move has stopped it before its time-out
		return c.began.Add(h.plan.Timeout).Add(h.control.Shutdown)
	}
	return time.Time{}
}

// untilNextHang returns how long the holder may sleep before a further run hangs.
func (h *holder) untilNextHang() time.Duration {
	sleep := clockCheckInterval
	for _, c := range h.calls.snapshot() {
		if at := h.hangsAt(c); !at.IsZero() && c.attempt.hangOutcome == "" {
			sleep = min(sleep, time.Until(at))
		}
	}
	return sleep
}

// reportHangs tells the log and Job.OnResult of each run that has begun to hang, and tells the singleton whether any run
// hangs. With highlander.WithExitOnOverrun it ends the process.
func (h *holder) reportHangs(ctx context.Context) {
	var hang error
	for _, c := range slices.Backward(h.calls.snapshot()) {
		if at := h.hangsAt(c); at.IsZero() || time.Now().Before(at) {
			continue
		}
		a, end := c.attempt, h.endOfHang(c)
		hang = fmt.Errorf("the run for %s hangs (%s); kill and restart this process", h.format(c.Tick), end.cause)
		if a.hangOutcome != "" {
			continue
		}

		h.log.Error("run does not return; kill and restart this process", "tick", h.format(c.Tick), "error", end.cause)
		run := a.run
		run.setEnd(end)
		h.noteResult(&run)
		h.announceResults()
		a.hangOutcome = end.outcome
		if h.control.Exit != nil {
			h.exitForHang(ctx, a, end)
		}
	}
	if hang != nil || h.hasHang { // each time, because the result of another run may have replaced it in the status
		h.control.SetHung(hang)
	}
	h.hasHang = hang != nil
}

// endOfHang returns the result of an attempt that hangs.
func (h *holder) endOfHang(c call) attemptEnd {
	outcome, cause := h.plan.outcomeOf(c.cause, nil)
	cause += fmt.Sprintf("; it has not returned within Job.Shutdown of %v", h.control.Shutdown)
	return attemptEnd{outcome: outcome, took: time.Since(c.began), cause: cause, byOperator: errors.Is(c.cause, cronline.ErrStopped)}
}

// exitForHang records the result of a hanging attempt, and ends the process. Without that record the next holder would
// take the exit for a crash, and Job.Rerun would repeat the run. Nothing starts meanwhile, because this node keeps the
// lease, and this goroutine is the holder.
func (h *holder) exitForHang(ctx context.Context, a *attempt, end attemptEnd) {
	h.recordEnd(a, end)
	if err := h.save(ctx); err != nil {
		h.log.Warn("cannot save the result of the run", "error", err)
	}
	h.resultQueue.Flush(onResultTimeout)
	h.control.Exit()
}
