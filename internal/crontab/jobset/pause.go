package jobset

import (
	"context"

	"highlander/internal/crontab/cronline"
)

// The pause of a whole set is stored in the checkpoint of its name. The holder of the name passes it
// on to every line, and each job then records its ticks as it would in a pause of its own.

// handleMessage applies an operator's request. The sender sees the effect in the checkpoints.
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
		l.awaitLeave() // no run starts once the pause is saved
	}
	h.log.Info("the crontab got a request", "paused", paused)
	return h.save(ctx, h.saved)
}
