package story

import (
	"slices"
	"time"

	"highlander"
)

// sickRule is the rule that a minute after a sickness began, the work runs on the sound hosts as if the sick host
// were dead. A host with a slow rhythm may interrupt the work twice instead.
type sickRule struct{ *checker }

func (c sickRule) check() {
	if c.Sickness == nil {
		return
	}
	settled := Span{c.settledAt(), c.Quiet.To}
	if c.Sickness.Times > 0 {
		settled.To = last(c.Sickness.Cuts).To
	}
	if settled.length() <= 0 {
		return
	}

	for _, r := range c.Runs {
		switch {
		case r.Process.Host == c.Sickness.Host && r.overlaps(settled):
			c.failf(r.ID, max(r.From, settled.From), "it runs on the sick host, which should be avoided from %s", clock(settled.From))
		case settled.contains(r.Told) && r.Cause != highlander.ErrShutdown && r.Cause != highlander.ErrMoved:
			c.failf(r.ID, r.Told, "it is stopped on the sound %v with %q", r.Process, r.Cause)
		}
	}
	for _, w := range c.program.Workers {
		c.checkWorker(w, settled)
	}
	for _, job := range c.program.Jobs {
		c.checkTicks(job, settled)
	}
	if crontab := c.program.Crontab; crontab != nil {
		for _, line := range crontab.Lines {
			c.checkTicks(line.Job, settled)
		}
	}
}

// settledAt returns when the minute has passed and the link goes down for the third time, or [Never].
func (c sickRule) settledAt() time.Duration {
	cuts := c.Sickness.Cuts
	if len(cuts) < 3 {
		return Never
	}
	return max(cuts[0].From+time.Minute, cuts[2].From)
}

// checkWorker allows no longer gap between the runs of a worker than a hand-over takes.
func (c sickRule) checkWorker(w Worker, settled Span) {
	gaps := availability{settled}
	for _, r := range c.runs[w.ID] {
		gaps = gaps.without(r.Span)
	}
	for _, gap := range gaps {
		if gap.length() > handOverTime {
			c.failf(w.ID, gap.From, "it does not run for %v beside the sick host", gap.length())
		}
	}
}

// checkTicks requires that each tick starts in time, unless it falls into a restart, or into a late run from
// the unsettled time.
func (c sickRule) checkTicks(job Job, settled Span) {
	delay := handOverTime
	if isOldest := c.Sickness.Host == hosts[0]; isOldest && c.cluster.NoQuorum {
		delay += lapseTime // it is the coordinator again after each return, so saves wait until it has timed out
	}
	for tick := job.tickAfter(settled.From); tick+delay < settled.To; tick += job.Every {
		due := Span{tick, tick + delay}
		hasStarted := slices.ContainsFunc(c.runs[job.ID], func(r *Run) bool { return r.Tick == tick && due.contains(r.From) })
		isRestarting := slices.ContainsFunc(c.Processes, func(p *Process) bool { return Span{p.Stopping, p.To}.overlaps(due) })
		isCatchingUp := slices.ContainsFunc(c.runsBefore(job.ID, settled.From), func(r *Run) bool { return r.contains(tick) })
		if !hasStarted && !isRestarting && !isCatchingUp {
			c.failf(job.ID, tick, "the tick has not started by %s beside the sick host", clock(due.To))
		}
	}
}
