package engine

import (
	"context"
	"time"

	"highlander/internal/crontab/cronline"
)

// The pause of a whole crontab is stored in the crontab's own checkpoint. The nameHolder passes the
// pause on to every job, which then behaves as if it had been paused individually.

// handleMessage applies an operator's request to pause or resume the whole crontab. It sends no
// reply, because the client polls the checkpoints for the effect.
func (h *nameHolder) handleMessage(ctx context.Context, message string) error {
	pause, ok := cronline.ParsePause(message)
	if !pause.At(time.Now()).IsOn { // a pause that is already over ends the current one now
		pause = cronline.Pause{}
	}
	if !ok || pause.Message() == h.pause.Load().Message() {
		return nil
	}

	h.log.Info("the "+h.set.noun()+" got a request", "paused", pause.IsOn)
	return h.setPause(ctx, pause)
}

// pauseEnd returns a channel that receives a value when the pause should end by itself.
func (h *nameHolder) pauseEnd() <-chan time.Time {
	if pause := h.pause.Load(); pause.IsOn && !pause.Until.IsZero() {
		return time.After(time.Until(pause.Until))
	}
	return nil
}

// setPause passes a pause or its end on to the jobs, and saves it.
func (h *nameHolder) setPause(ctx context.Context, pause cronline.Pause) error {
	h.pause.Store(&pause)
	for _, l := range h.lines {
		notify(l.changed)
	}
	for _, l := range h.lines {
		// Wait for the jobs that are handling a tick, so that no run starts after the pause is
		// saved.
		l.awaitLeave()
	}
	return h.savePause(ctx)
}
