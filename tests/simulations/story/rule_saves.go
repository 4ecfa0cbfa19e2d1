package story

import (
	"slices"
	"time"
)

// savesRule is the rule that what the cluster has confirmed is not lost: a checkpoint, or the pause of a job.
type savesRule struct{ *checker }

func (c savesRule) check() {
	for _, child := range c.children {
		c.checkCheckpoints(child)
	}
	for _, job := range c.program.Jobs {
		c.checkJobPauses(job)
	}
	for _, line := range c.program.lines() {
		c.checkLinePauses(line)
	}
}

// checkCheckpoints requires that each run loads the last confirmed save, or a later one.
func (c savesRule) checkCheckpoints(child Child) {
	confirmed := 0
	for _, r := range c.runs[child.ID] {
		switch {
		case r.CheckpointErr != nil:
			c.failf(r.ID, r.From, "its checkpoint fails: %.200v", r.CheckpointErr)
		case !r.Saved:
		case r.Loaded < confirmed, r.Loaded >= r.Number, r.Loaded > 0 && c.Runs[r.Loaded-1].ID != r.ID:
			c.failf(r.ID, r.From, "run %d loads the checkpoint of run %d; run %d has saved last", r.Number, r.Loaded, confirmed)
		default:
			confirmed = r.Number
		}
	}
}

// checkJobPauses requires that no scheduled tick starts during a pause.
func (c savesRule) checkJobPauses(job Job) {
	for _, attempts := range c.attemptsByTick(job) {
		r := attempts[0]
		if job.isScheduled(r.Tick) && !c.wasAsked(Trigger, job.ID, Span{r.Tick, r.Tick}) && c.isPaused(job, r.From) {
			c.failf(job.ID, r.From, "tick %s starts during a pause", clock(r.Tick))
		}
	}
}

// isPaused reports whether a job was certainly paused at t.
func (c savesRule) isPaused(job Job, t time.Duration) bool {
	return slices.ContainsFunc(c.pausesOf(job.ID), func(pause Span) bool { return pause.From+noticeTime < t && t < pause.To })
}

// checkLinePauses requires that a line, edited or not, does not start during its own pause or the crontab's.
func (c savesRule) checkLinePauses(line Line) {
	for _, pause := range slices.Concat(c.pausesOf(line.ID), c.pausesOf(crontabName)) {
		for _, r := range c.runs[line.ID] {
			if pause.From < r.From && r.From < pause.To && line.isScheduled(r.Tick) {
				c.failf(line.ID, r.From, "tick %s starts during a pause", clock(r.Tick))
			}
		}
	}
}
