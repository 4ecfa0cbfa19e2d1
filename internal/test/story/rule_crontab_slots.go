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
func (c *crontabRule) checkMaxRuns() {
	limit := c.program.Crontab.MaxRuns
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

// mayHaveWaitedForSlot reports whether a run may have come on time, although it has started late.
func (c *crontabRule) mayHaveWaitedForSlot(r *Run) bool {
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

// mayBeEditedInQueue reports whether a tick was waiting for a slot when its holder stopped or was told to
// move, and a process with another command for the line may have taken over before the tick's turn. Such an
// edit can miss a queued tick (docs/reference/ticks.md), and does if a line that it removes has started
// the same tick. No run shows the edit if the next take-over reverts it.
func (c *crontabRule) mayBeEditedInQueue(line Line, due Span) bool {
	return line.Edited && slices.ContainsFunc(c.Runs, func(r *Run) bool {
		stopped := r.Process.Stopping
		for _, command := range c.Commands {
			if command.Verb == Move && command.ID == crontabName && due.contains(command.From) {
				stopped = min(stopped, command.From)
			}
		}
		if r.CrontabVersion == 0 || r.Tick != due.From || !due.contains(stopped) {
			return false
		}

		isRemoved := func(l Line) bool { return l.ID == r.ID && l.idIn(oldVersion) != l.idIn(newVersion) }
		wasFull := func(full Span) bool { return full.contains(stopped) }
		bringsEdit := func(p *Process) bool {
			if len(p.Copies) == 0 {
				return false
			}
			at := max(p.Copies[0].From, stopped)
			return at < min(p.Stopping, due.To) && p.copyAt(at).Version != r.CrontabVersion
		}
		return slices.ContainsFunc(c.program.Crontab.Lines, isRemoved) &&
			slices.ContainsFunc(c.fullSpans, wasFull) && slices.ContainsFunc(c.Processes, bringsEdit)
	})
}
