package story

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// lateAfter is the delay from which a run counts as late: see cronline.LateAfter.
const lateAfter = time.Second

// releases returns when a late run with a later tick need no longer wait for r.
func (r *Run) releases(tick time.Duration) time.Duration { return min(r.To, r.From+tick-r.Tick) }

// checkLineOrder requires that a late run waits for the runs of other lines with earlier ticks. It is
// for kills and downtimes: an outage also holds up runs that have had their turn, which the journal does not show.
func (c *crontabRule) checkLineOrder(line Line) {
	if len(c.Outages) > 0 {
		return
	}
	for _, r := range c.runs[line.ID] {
		if r.From < r.Tick+lateAfter+noticeTime || c.foundNoSlot(r) {
			continue
		}
		for _, other := range c.program.Crontab.Lines {
			for _, earlier := range c.runs[other.ID] {
				isAhead := other.ID != line.ID && earlier.Tick < r.Tick && r.From+noticeTime < earlier.releases(r.Tick)
				if isAhead && c.holdsUp(other, earlier, r) {
					c.failf(line.ID, r.From, "its late tick %s does not wait for tick %s of %s", clock(r.Tick), clock(earlier.Tick), other.ID)
				}
			}
		}
	}
}

// holdsUp reports whether the crontab knew of an earlier run of one of its lines when r started.
func (c *crontabRule) holdsUp(line Line, earlier, r *Run) bool {
	if earlier.From > r.From && c.lineWasBusy(line, Span{earlier.Tick, r.From}) { // it could not start
		return false
	}
	// If the eligibility check delayed r, r need not wait for a run that had started before r was due. Had r
	// started on time, it would not have waited either.
	if earlier.From < r.Tick && c.isHeldBack(line, r.Tick) {
		return false
	}
	// An edit leaves behind the runs that the line does not wait for itself.
	isRemoved := line.Only != 0 || (line.Edited && line.Overlap)
	return !isRemoved
}

// turnOf returns by when a tick must start that would be due by a deadline if no other line were late.
func (c *crontabRule) turnOf(line Line, tick, deadline time.Duration, available availability) time.Duration {
	deadline = c.freeSlotAfter(deadline, available)
	saving := Span{tick, tick + noticeTime} // a tick becomes late if an outage holds up its save
	isOnTime := slices.ContainsFunc(c.runs[line.ID], func(r *Run) bool {
		return r.Tick >= tick && r.LeaseSince < tick-handOverTime && c.outageOf(r.Process, saving) == nil
	})
	if isOnTime && !c.isHeldBack(line, tick) {
		return deadline
	}

	for _, r := range c.Runs {
		if r.CrontabVersion != 0 && r.ID != line.ID && r.Tick < tick && r.From <= deadline {
			deadline = c.freeSlotAfter(max(deadline, available.deadline(c.latestRelease(r, tick))), available)
		}
	}
	return deadline
}

// latestRelease is like [Run.releases], but allows for what the holder knows. If r drains on a former holder,
// the new holder learns of its end only with the line's lease, when all overlapping runs have ended there.
func (c *crontabRule) latestRelease(r *Run, tick time.Duration) time.Duration {
	known := *r
	for _, other := range c.runs[r.ID] {
		if other.Token == r.Token && r.Process.Stopping < r.To {
			known.To = max(known.To, other.To)
		}
	}
	return known.releases(tick)
}

// isHeldBack reports whether a failed eligibility check of the crontab may have delayed a tick.
func (c *crontabRule) isHeldBack(line Line, tick time.Duration) bool {
	return line.NeedsMount && slices.ContainsFunc(c.Unmounts, func(u Unmounted) bool {
		return u.extended(highlander.DefaultEligibilityInterval).contains(tick)
	})
}

// checkNoneOverdue requires that no job with a holder is overdue: it is paused, or waits for its turn.
func (c *crontabRule) checkNoneOverdue(s Snapshot) {
	assessment := problems.Assess(s.Report, epoch.Add(s.At))
	for _, id := range s.IDs {
		p, _ := assessment.ProblemOf(id.ID)
		isSettled := id.Holder.Since.Sub(epoch) < s.At-handOverTime && c.isCalm(id.ID, Span{s.At, s.At})
		if strings.HasPrefix(id.ID, crontabName) && p.Kind == problems.Overdue && isSettled {
			c.failf(id.ID, s.At, "it is served, but status shows %q", p.Text())
		}
	}
}
