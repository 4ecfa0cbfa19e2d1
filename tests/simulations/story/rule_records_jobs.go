package story

import (
	"time"

	"highlander/cron"
)

// truth is what the journal knows of a tick that has started.
type truth struct {
	run     *Run // its last attempt
	certain bool // the holder must know how that has ended
}

// checkResults compares the status of a job with its runs.
func (c recordsRule) checkResults(job Job, s Snapshot) {
	truths := c.truthsAt(job, s.At)
	status, err := cron.DecodeStatus(s.Status(job.ID).Checkpoint)
	if err != nil {
		if len(truths) > 0 {
			c.failf(job.ID, s.At, "it has run, but has no status: %v", err)
		}
		return
	}

	for _, result := range status.Results {
		c.checkResult(job, s.At, result, truths)
	}
	if status.Running != nil {
		delete(truths, c.tickOf(status.Running.Tick))
	}
	c.checkCounts(job, s.At, status, truths)
	c.checkPausedTicks(job, s.At, status, truths)
}

// checkPausedTicks requires that the status names the ticks of a pause, and that those did not run.
func (c recordsRule) checkPausedTicks(job Job, at time.Duration, status cron.Status, truths map[time.Duration]truth) {
	named := status.PausedTicks
	if named.Count == 0 && status.Counts.Paused == 0 {
		return
	}
	ticks := Span{named.First.Sub(epoch), named.Last.Sub(epoch)}
	if named.Count != int64(ticks.length()/job.Every)+1 || named.Count > status.Counts.Paused {
		c.failf(job.ID, at, "%d ticks fell into pauses, but the status names %+v", status.Counts.Paused, named)
		return
	}
	for tick := ticks.From; tick <= ticks.To; tick += job.Every {
		if _, started := truths[tick]; started && !c.wasAsked(Trigger, job.ID, Span{tick, tick}) || !c.hasPause(job, Span{tick, at}) {
			c.failf(job.ID, at, "tick %s is named as one of a pause", clock(tick))
		}
	}
}

// truthsAt returns the ticks that had started before t.
func (c recordsRule) truthsAt(job Job, t time.Duration) map[time.Duration]truth {
	truths := map[time.Duration]truth{}
	for _, r := range c.runs[job.ID] {
		if r.From <= t {
			truths[r.Tick] = truth{r, r.To < t && c.reportedBy(job, r.Process, r.To) < t && !c.mayBeLost(job, r.To)}
		}
	}
	return truths
}

func (c recordsRule) checkResult(job Job, at time.Duration, result cron.Result, truths map[time.Duration]truth) {
	tick := c.tickOf(result.Tick)
	known, started := truths[tick]
	var right bool
	switch {
	case result.Outcome == cron.Missed || result.Outcome == cron.Skipped:
		right = !started || result.Manual
	case !started:
		right = result.Outcome == cron.Interrupted && (c.mayBeLost(job, tick) || c.outageNear(at))
	case result.Outcome == cron.Interrupted && !known.certain:
		right = true
	default:
		right = result.Outcome == known.run.outcome() && result.Node == known.run.Process.Node
	}

	if !right {
		happened := "it never started"
		if started {
			happened = "it has " + string(known.run.outcome()) + " on " + known.run.Process.String()
		}
		c.failf(job.ID, at, "tick %s is recorded as %s (%s), but %s", clock(tick), result.Outcome, result.Error, happened)
	}
}

// outageNear reports whether reports that an outage has held up may still be on their way at t.
func (c recordsRule) outageNear(t time.Duration) bool {
	for _, o := range c.Outages {
		if c.untilReconnected(o).extended(2 * handOverTime).contains(t) {
			return true
		}
	}
	return false
}

func (c recordsRule) checkCounts(job Job, at time.Duration, status cron.Status, truths map[time.Duration]truth) {
	least, most := map[cron.Outcome]int64{}, map[cron.Outcome]int64{}
	for _, known := range truths {
		most[known.run.outcome()]++
		if known.certain {
			least[known.run.outcome()]++
		}
	}
	counts := status.Counts
	for outcome, count := range map[cron.Outcome]int64{cron.Succeeded: counts.Succeeded, cron.Failed: counts.Failed, cron.TimedOut: counts.TimedOut} {
		if count < least[outcome] || count > most[outcome] {
			c.failf(job.ID, at, "%d runs count as %s; the journal has %d to %d", count, outcome, least[outcome], most[outcome])
		}
	}

	ticks := int64(status.Last.Sub(epoch)/job.Every - status.Since.Sub(epoch)/job.Every)
	if status.Running != nil && !status.Running.Manual {
		ticks--
	}
	if counts.Ticks() != ticks {
		c.failf(job.ID, at, "%d ticks are over, but the counts are %+v", ticks, counts)
	}
}
