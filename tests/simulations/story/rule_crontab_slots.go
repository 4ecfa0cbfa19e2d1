package story

import (
	"slices"
	"time"
)

// runsBeside returns the runs of the crontab that are going on the process of r when r starts, with r.
func (c *crontabRule) runsBeside(r *Run) []*Run {
	return filter(c.Runs[:r.Number], func(other *Run) bool {
		return other == r || other.CrontabVersion != 0 && other.Process == r.Process && other.To > r.From
	})
}

// checkMaxRuns requires that no process has more runs of the crontab than it may.
func (c *crontabRule) checkMaxRuns(limit int) {
	for _, r := range c.Runs {
		if limit > 0 && r.CrontabVersion != 0 && len(c.runsBeside(r)) > limit {
			c.failf(r.ID, r.From, "%v has more than %d runs", r.Process, limit)
		}
	}
}

// findFullSpans returns when a process had no free slot, in the order of the beginnings.
func (c *crontabRule) findFullSpans() (spans []Span) {
	limit := c.program.Crontab.MaxRuns
	for _, r := range c.Runs {
		if limit == 0 || r.CrontabVersion == 0 {
			continue
		}
		if going := c.runsBeside(r); len(going) >= limit {
			full := r.Span
			for _, other := range going {
				full.To = min(full.To, other.To)
			}
			spans = append(spans, full)
		}
	}
	return spans
}

// foundNoSlot reports whether a process had no free slot at the tick of a run.
func (c *crontabRule) foundNoSlot(r *Run) bool {
	return slices.ContainsFunc(c.fullSpans, Span{r.Tick, r.Tick + lateAfter}.overlaps)
}

// freeSlotAfter returns by when a run must start that would be due by a deadline if there were no limit.
func (c *crontabRule) freeSlotAfter(deadline time.Duration, available availability) time.Duration {
	for _, full := range c.fullSpans {
		if full.From <= deadline {
			deadline = max(deadline, available.deadline(full.To))
		}
	}
	return deadline
}
