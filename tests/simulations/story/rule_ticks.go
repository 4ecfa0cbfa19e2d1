package story

import (
	"slices"
	"time"

	"highlander/cron"
)

// ticksRule is the rule that a tick, a retry or a rerun starts as soon as a node can start it.
type ticksRule struct{ *checker }

func (c ticksRule) check() {
	for _, job := range c.program.Jobs {
		available := c.availabilityOf(job.Child, 0, nil)
		started := map[time.Duration]time.Duration{}
		for _, attempts := range c.attemptsByTick(job) {
			started[attempts[0].Tick] = attempts[0].From
			c.checkNextAttempts(job, attempts, available)
		}

		// A first deploy does not catch up.
		for tick := job.tickAfter(available.deadline(0)); tick < c.Quiet.To; tick += job.Every {
			due := Span{tick, available.deadline(tick)}
			if at, ok := started[tick]; ok && at <= due.To || !c.isDue(job, due, available) || c.mayBeLost(job, tick) {
				continue
			}
			c.failf(job.ID, tick, "the tick has not started by %s", clock(due.To))
		}
	}
}

// isDue reports whether the job's options and its other runs let the tick at due.From start by due.To.
func (c ticksRule) isDue(job Job, due Span, available availability) bool {
	superseded := due.length() >= job.Every
	tooLate := job.MaxLate > 0 && due.length() > job.MaxLate
	return !superseded && !tooLate && !c.hasPause(job, due) && !c.wasBusy(job, due, available)
}

// wasBusy reports whether another run was going, or was waiting for its rerun, while a tick was due.
func (c ticksRule) wasBusy(job Job, due Span, available availability) bool {
	return slices.ContainsFunc(c.runs[job.ID], func(r *Run) bool {
		busy := r.Span
		if job.Rerun && r.Tick < due.From && r.From > r.Tick {
			busy.From = r.Tick
		}
		if job.Rerun && c.cluster.Kind != InMemory && r.To != Never && c.reportedBy(job, r.Process, r.To) == Never {
			busy.To = available.deadlineAfter(r.To, reportWait)
		}
		return r.Tick != due.From && busy.overlaps(due)
	})
}

// checkNextAttempts requires the first rerun of a tick, and its retries. It leaves later reruns
// alone, as an attempt that was saved and never started also counts towards their limit.
func (c ticksRule) checkNextAttempts(job Job, attempts []*Run, available availability) {
	failures := 0
	for i, r := range attempts {
		var due Span
		switch {
		case r.outcome() == cron.Interrupted && job.Rerun && i == 0:
			due = Span{r.To, available.deadline(available.deadline(r.To) + reportWait)}
		case r.outcome() != cron.Interrupted && r.isFailure() && failures < job.Retries:
			failures++
			retry := r.To + job.retryPause(failures)
			due = Span{r.To, available.deadline(retry)}
			if due.To >= job.tickAfter(r.Tick) || c.reportedBy(job, r.Process, r.To) > r.To+noticeTime || c.mayBeLost(job, retry) {
				continue
			}
		default:
			continue
		}

		started := i+1 < len(attempts) && attempts[i+1].From <= due.To
		if !started && due.To < c.Quiet.To && !c.hasPause(job, due) && !c.wasAsked(Trigger, job.ID, due) {
			c.failf(job.ID, r.To, "tick %s has %s, and has not started again by %s", clock(r.Tick), r.outcome(), clock(due.To))
		}
	}
}
