package story

import (
	"highlander"
	"highlander/cron"
)

// causesRule is the rule that a child is told to stop only for the cause that it is given.
type causesRule struct{ *checker }

func (c causesRule) check() {
	for _, w := range c.program.Workers {
		for _, r := range c.runs[w.ID] {
			if r.Cause != nil && !c.workerHadToStop(w, r) {
				c.failf(r.ID, r.Told, "nothing explains that it is stopped on %v with %q", r.Process, r.Cause)
			}
		}
	}
	for _, job := range c.program.Jobs {
		for _, r := range c.runs[job.ID] {
			if r.Cause != nil && !c.jobHadToStop(job, r) {
				c.failf(r.ID, r.Told, "nothing explains that its run is stopped on %v with %q", r.Process, r.Cause)
			}
		}
	}
	for _, r := range c.Runs {
		if r.Daemon.Cause == cron.ErrTimeout {
			c.failf(r.ID, r.Daemon.To, "the daemon of run %d has timed out", r.Number)
		}
	}
}

func (c causesRule) workerHadToStop(w Worker, r *Run) bool {
	switch r.Cause {
	case highlander.ErrShutdown:
		return r.Process.Stopping <= r.Told
	case highlander.ErrUnhealthy:
		return r.CheckFailed
	case highlander.ErrMoved:
		asked := c.whenAsked(w.Child, r, r.Told)
		return c.wasAsked(Move, r.ID, asked) || c.hasRivalOnTrial(r.Process, asked) ||
			c.isPreempted(w.Child, r, asked) || c.isOverloaded(w.Child, r, asked)
	}
	return c.hadToLoseLease(w.Child, r)
}

// jobHadToStop differs from workerHadToStop in the drain, and in that placement is no cause.
func (c causesRule) jobHadToStop(job Job, r *Run) bool {
	switch r.Cause {
	case highlander.ErrShutdown:
		return r.Process.Stopping+job.drain() <= r.Told
	case cron.ErrTimeout:
		return r.From+job.Timeout == r.Told
	case highlander.ErrMoved:
		return c.wasAsked(Move, r.ID, c.whenAsked(job.Child, r, r.Told-job.drain()))
	}
	return c.hadToLoseLease(job.Child, r)
}

func (c causesRule) hadToLoseLease(child Child, r *Run) bool {
	if r.Cause != highlander.ErrLeaseLost {
		return false
	}
	return c.wasAsked(Expire, r.ID, Span{r.Told, r.Told}) || c.wasCutOffTooLong(child, r, r.Told)
}
