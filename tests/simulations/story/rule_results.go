package story

import (
	"slices"

	"highlander/cron"
)

// resultsRule is the rule that Job.OnResult hears each result once, and only what has happened.
type resultsRule struct{ *checker }

func (c resultsRule) check() {
	for _, job := range c.program.Jobs {
		heard := filter(c.Heard, func(h *Heard) bool { return h.ID == job.ID })
		for i, h := range heard {
			recordsRule(c).checkResult(job, h.At, h.Result, recordsRule(c).truthsAt(job, h.At))
			if slices.ContainsFunc(heard[:i], func(earlier *Heard) bool { return earlier.Result == h.Result }) {
				c.failf(job.ID, h.At, "OnResult hears the result of tick %s again", clock(c.tickOf(h.Tick)))
			}
		}
		for _, s := range c.Snapshots {
			c.checkAllHeard(job, s, heard)
		}
	}
}

// checkAllHeard requires a call for each result in a snapshot, if no process has died or lost the
// cluster since its tick.
func (c resultsRule) checkAllHeard(job Job, s Snapshot, heard []*Heard) {
	status, _ := cron.DecodeStatus(s.Status(job.ID).Checkpoint) // recordsRule reports an error
	for _, result := range status.Results {
		saving := Span{c.tickOf(result.Tick), s.At}
		hadFault := c.wasAsked(Expire, job.ID, saving) || slices.ContainsFunc(c.Processes, func(p *Process) bool {
			return p.Killed && saving.contains(p.To) || c.outageOf(p, saving) != nil
		})
		isHeard := slices.ContainsFunc(heard, func(h *Heard) bool {
			return h.Tick.Equal(result.Tick) && h.Outcome == result.Outcome && h.At <= s.At+noticeTime
		})
		endedAt := max(saving.From, c.tickOf(result.Started.Add(result.Duration)))
		isAfterJournal := endedAt+noticeTime > c.Quiet.To
		if !isHeard && !hadFault && !isAfterJournal {
			c.failf(job.ID, s.At, "OnResult has not heard that tick %s has %s", clock(saving.From), result.Outcome)
		}
	}
}
