package jobset

import (
	"context"

	"highlander/internal/crontab/cronline"
)

// The pause of a whole crontab is stored in the crontab's own checkpoint. The nameHolder passes the
// pause on to every job, which then behaves as if it had been paused individually.

// handleMessage applies an operator's request to pause or resume the whole crontab. It sends no
// reply, because the client polls the checkpoints for the effect.
func (h *nameHolder) handleMessage(ctx context.Context, message string) error {
	if message != cronline.PauseMessage && message != cronline.ResumeMessage {
		return nil
	}

	paused := message == cronline.PauseMessage
	if h.paused.Swap(paused) == paused {
		return nil
	}
	for _, l := range h.lines {
		notify(l.changed)
	}
	for _, l := range h.lines {
		// Wait for the jobs that are handling a tick, so that no run starts after the pause is
		// saved.
		l.awaitLeave()
	}
	h.log.Info("the crontab got a request", "paused", paused)
	return h.save(ctx, h.saved)
}
