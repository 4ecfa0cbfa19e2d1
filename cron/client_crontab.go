package cron

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
)

var (
	errCrontabPaused = errors.New("its crontab is paused as a whole; resume the crontab first")

	errNoCrontabReply = fmt.Errorf("%w; a holder of release 0.3 cannot pause or resume a whole crontab", errNoReply)
)

// pauseCrontab pauses or resumes the crontab with a name.
func (c *Client) pauseCrontab(ctx context.Context, name string, paused bool) error {
	message := cronline.ResumeMessage
	if paused {
		message = cronline.PauseMessage
	}
	return c.sendUntil(ctx, name, message, errNoCrontabReply, func() bool {
		report, err := c.Inspect(ctx)
		return err == nil && hasSavedPause(report, name, paused)
	})
}

// hasSavedPause reports whether the holder of a crontab has saved its pause, or the end of that, for
// the name and for the jobs. A job that still drains for an earlier holder starts no run anyway.
func hasSavedPause(report highlander.Report, name string, paused bool) bool {
	i := slices.IndexFunc(report.IDs, func(id highlander.IDStatus) bool { return id.ID == name })
	if i < 0 || cronline.IsPaused(report.IDs[i].Checkpoint) != paused {
		return false
	}

	holder := report.IDs[i].Holder
	return holder.Node != "" && !slices.ContainsFunc(report.IDs, func(id highlander.IDStatus) bool {
		if id.Holder.Node != holder.Node || id.Holder.Since.Before(holder.Since) {
			return false
		}
		job, err := decodeState(id.Checkpoint)
		return err == nil && job.Origin.Crontab == name && !job.followsCrontab(paused)
	})
}
