package story

import (
	"slices"
	"time"

	"highlander/cron"
)

// triggerRule is the rule that an operator's wait for a triggered run ends soon after the run does, and returns
// the run's true outcome.
type triggerRule struct{ *checker }

func (c triggerRule) check() {
	for _, job := range c.program.Jobs {
		for _, w := range filter(c.Waits, func(w *Wait) bool { return w.ID == job.ID }) {
			c.checkWait(job, w)
		}
	}
}

func (c triggerRule) checkWait(job Job, w *Wait) {
	asked := Span{w.Asked.From.Truncate(time.Millisecond), w.Asked.To} // ticks are saved in milliseconds
	attempts := filter(c.runs[job.ID], func(r *Run) bool {
		return asked.contains(r.Tick) && (!job.isScheduled(r.Tick) || r.Tick == c.tickOf(w.Result.Tick))
	})
	if len(attempts) > 0 {
		r := last(attempts)
		if w.IsForPastTick != (r.PastTick != 0) {
			c.failf(job.ID, r.From, "run %d does not have the tick that the operator has asked for", r.Number)
		}
		inspection := w.Asked.length() // the trigger included one inspection, which can take up to probeTime
		if by := c.reportedBy(job, r.Process, r.To) + waitLag + inspection; r.Ending == Returned && by < min(w.To, c.Quiet.To) {
			c.failf(job.ID, by, "the wait goes on, though run %d has succeeded", r.Number)
		}
	}

	switch {
	case w.To == Never:
	case w.Err != nil:
		if !c.hasTimedOut(job, w.To) {
			c.failf(job.ID, w.To, "the wait ends without an outcome: %v", w.Err)
		}
	case !asked.contains(c.tickOf(w.Result.Tick)):
		c.failf(job.ID, w.To, "the wait ends with another run, of tick %s", clock(c.tickOf(w.Result.Tick)))
	case len(attempts) == 0:
		if outcome := w.Result.Outcome; outcome != cron.Missed && outcome != cron.Interrupted {
			c.failf(job.ID, w.To, "the wait ends with %q, but the run never started", outcome)
		}
	default:
		c.checkOutcome(job, w, last(attempts))
	}
}

// checkOutcome compares the result of a wait with the last attempt of its run.
func (c triggerRule) checkOutcome(job Job, w *Wait, r *Run) {
	isUnreported := c.reportedBy(job, r.Process, r.To) >= w.To
	switch {
	case r.From > w.To:
		c.failf(job.ID, w.To, "the wait ends before run %d, which is a further attempt", r.Number)
	case w.Result.Outcome == cron.Interrupted && isUnreported:
	case w.Result.Outcome != r.outcome() || w.Result.Node != r.Process.Node || r.To > w.To:
		c.failf(job.ID, w.To, "the wait ends with %q on %s, but run %d has %s on %v", w.Result.Outcome, w.Result.Node, r.Number, r.outcome(), r.Process)
	}
}

// hasTimedOut reports whether, at t, no node could run the job for waitVacancy, or the cluster has not answered
// for waitOutage.
func (c triggerRule) hasTimedOut(job Job, t time.Duration) bool {
	vacancy, silence := Span{t - waitVacancy, t}, Span{t - waitOutage + waitLag, t - waitLag}
	canRun := func(p *Process) bool { return p.serving().covers(vacancy) && !c.failsCheck(job.Child, p, vacancy) }
	return !slices.ContainsFunc(c.Processes, canRun) ||
		slices.ContainsFunc(c.Outages, func(o *Outage) bool { return o.Only == nil && c.untilReconnected(o).covers(silence) })
}
