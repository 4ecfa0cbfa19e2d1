package cron

import (
	"cmp"
	"context"
	"slices"
	"time"

	"highlander"
	"highlander/internal/lease"
)

// startAttempt starts the attempt that has been saved. No other node will start it, so it starts
// even during a shutdown.
func (h *holder) startAttempt(ctx context.Context) error {
	if !lease.IsHeld(h.lease) || h.runCtx.Err() != nil {
		return cmp.Or(h.leaveRun(ctx), context.Cause(ctx), highlander.ErrLeaseLost)
	}
	if len(h.attempts) == 0 && !h.pin() {
		return cmp.Or(h.leaveRun(ctx), errAskedToMove)
	}

	h.attempted = true
	h.markStarted(wallClock())
	h.log.Info("run started", "tick", h.format(h.Run.Tick.time()), "attempt", h.Run.Attempts, "token", h.lease.Token())
	h.attempts = append(h.attempts, h.plan.startAttempt(h.runCtx, *h.Run, func() {
		select {
		case h.attemptEnded <- struct{}{}:
		default:
		}
	}))
	return nil
}

// pin keeps placement from moving the job or its crontab during a run, and reports false if it is
// too late for that. A run that may never end is not pinned, or they could never move.
func (h *holder) pin() bool {
	if h.plan.kind.OpenEnded {
		return true
	}
	if !h.control.Pin() {
		return false
	}
	if !h.line.Pin() {
		h.control.Unpin()
		return false
	}
	return true
}

// collectAttempts records what the attempts have sent. It does not block.
func (h *holder) collectAttempts() {
	if len(h.attempts) == 0 {
		return
	}
	h.leaving = h.runCtx.Err() != nil
	if h.attempts = slices.DeleteFunc(h.attempts, h.collect); len(h.attempts) == 0 {
		h.control.Unpin()
		h.line.Unpin()
	}
}

// collect records what an attempt has sent, and reports whether it has returned.
func (h *holder) collect(a *attempt) bool {
	for len(a.ends) > 0 {
		end := <-a.ends
		if a.inBackground {
			h.endBackground(a.run, end)
			return true
		}

		if end.outcome == Succeeded {
			h.healthyFor = time.Since(h.lease.Since)
		}
		h.endOwnAttempt(wallClock(), a.run, end)
		if end.background == "" {
			return true
		}
		a.inBackground, a.run.Outcome = true, end.outcome
	}
	return false
}
