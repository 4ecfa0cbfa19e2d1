package cron

import (
	"context"

	"highlander/internal/hooks"
)

// holdInvalid holds the id of a job that its set lists, but that is invalid. It shows the error under that id, and
// starts nothing.
//
// It leaves an existing state as it is, so that the job continues from there once it is repaired. A new job gets a
// state with cronline.InvalidSchedule, which only notes from when its ticks count.
func (h *holder) holdInvalid(ctx context.Context) error {
	if h.line.Spec().Join != nil {
		if err := h.load(ctx); err != nil {
			return err
		}
		h.followLine(wallClock(), h.line.Spec())
		if err := h.save(ctx); err != nil {
			return err
		}
	}

	for shown := ""; ; {
		if err := h.line.Spec().Invalid; err.Error() != shown {
			h.log.Error("job of a set does not run", "error", err)
			hooks.SetStuck(ctx, err)
			shown = err.Error()
		}
		select {
		case <-h.line.Changed():
		case <-ctx.Done():
			return nil
		}
	}
}
