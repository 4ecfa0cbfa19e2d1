package story

import (
	"slices"

	"highlander/cron"
)

// forgetTime is how long a removed id may stay listed: see Supervisor.Remove.
const forgetTime = 5*second + handOverTime

// accountRule is the rule that added children run, and removed children leave nothing behind.
type accountRule struct{ *checker }

func (c accountRule) check() {
	until := c.Quiet.To
	for i, event := range slices.Backward(c.Story.Events) {
		set, ok := event.Action.(SetAccount)
		if !ok {
			continue
		}
		if period := (Span{c.Events[i].To, until}); set.Exists {
			c.checkAccountRuns(period)
			c.checkJobReturnsWithoutFailure(Span{c.Events[i].From, until})
		} else {
			c.checkAccountIsGone(accountWorker.ID, period)
			c.checkAccountIsGone(accountJob.ID, period)
		}
		until = c.Events[i].From
	}
}

// isUneventful reports whether no process has started, stopped or lacked the server during a span.
func (c accountRule) isUneventful(during Span) bool {
	changes := func(p *Process) bool { return during.contains(p.From) || during.overlaps(Span{p.Stopping, p.To}) }
	return c.isCalm(accountWorker.ID, during) && !slices.ContainsFunc(c.Processes, changes)
}

// checkAccountRuns looks at the last whole tick of a period in which the account has existed.
func (c accountRule) checkAccountRuns(period Span) {
	tick := (period.To - handOverTime).Truncate(accountJob.Every)
	if around := (Span{tick - 2*handOverTime, period.To}); !period.covers(around) || !c.isUneventful(around) {
		return
	}
	if !slices.ContainsFunc(c.runs[accountWorker.ID], func(r *Run) bool { return r.contains(tick) }) {
		c.failf(accountWorker.ID, tick, "it was added, and does not run")
	}
	if !slices.ContainsFunc(c.runs[accountJob.ID], func(r *Run) bool { return r.Tick == tick }) {
		c.failf(accountJob.ID, tick, "it was added, and has not run this tick")
	}
}

// checkJobReturnsWithoutFailure looks at a period that begins when the account is created. If the job was
// retired by then, it is not failing before its first run.
func (c accountRule) checkJobReturnsWithoutFailure(period Span) {
	for i, s := range c.Snapshots[1:] {
		since := Span{c.Snapshots[i].At, s.At}
		wasRetired := c.Snapshots[i].Err == nil && c.Snapshots[i].Status(accountJob.ID).ID == "" && c.isUneventful(since)
		hasRun := slices.ContainsFunc(c.runs[accountJob.ID], func(r *Run) bool { return r.overlaps(since) })
		job, _ := cron.DecodeStatus(s.Status(accountJob.ID).Checkpoint)
		if period.contains(s.At) && wasRetired && !hasRun && job.IsFailing() {
			c.failf(accountJob.ID, s.At, "it has returned with its failure")
		}
	}
}

// checkAccountIsGone looks at a period in which all replicas have known that the account is deleted.
func (c accountRule) checkAccountIsGone(id string, period Span) {
	forgotten := Span{period.From + forgetTime, period.To}
	if forgotten.length() < 0 {
		return
	}
	isOrderly := c.isUneventful(Span{period.From - accountPollInterval - ms, forgotten.From})

	for _, r := range c.runs[id] {
		if r.overlaps(forgotten) {
			c.failf(id, r.From, "it runs after its removal")
		} else if isOrderly && r.isJob() && forgotten.contains(r.Tick) {
			c.failf(id, r.From, "it runs tick %s, from before its return", clock(r.Tick))
		}
	}
	for _, s := range c.Snapshots {
		if isOrderly && forgotten.contains(s.At) && s.Status(id).ID != "" {
			c.failf(id, s.At, "all replicas have removed it, and it is still listed")
		}
	}
}
