package story

import (
	"slices"
	"time"
)

// checkRetryPauses requires that no retry starts early.
func (c waitsRule) checkRetryPauses(job Job) {
	for _, attempts := range c.attemptsByTick(job) {
		for n := 1; n < len(attempts); n++ {
			previous, next := attempts[n-1], attempts[n]
			if !previous.isFailure() || c.mayCountAsInterrupted(job, previous) {
				continue
			}
			retry := c.countFailures(job, attempts[:n])
			pause := next.From - previous.To + time.Millisecond // the state has whole milliseconds
			if pause < job.retryPause(retry) {
				c.failf(job.ID, next.From, "retry %d starts after %v, not %v", retry, pause, job.retryPause(retry))
			}
		}
	}
}

// checkLateness requires that a tick starts neither early nor later than MaxLate.
func (c waitsRule) checkLateness(job Job) {
	for _, attempts := range c.attemptsByTick(job) {
		r := attempts[0]
		if !job.isScheduled(r.Tick) || c.wasAsked(Trigger, job.ID, Span{r.Tick, r.Tick}) {
			continue
		}
		late := r.From - r.Tick
		isTooLate := job.MaxLate > 0 && late > job.MaxLate
		if late < 0 || isTooLate && (!job.Rerun || !c.mayBeLost(job, r.Tick)) { // MaxLate does not limit a rerun
			c.failf(job.ID, r.From, "tick %s starts %v late", clock(r.Tick), late)
		}
	}
}

// checkFailedTicks requires that a job leaves a node after three failed ticks in a row, if
// another node waits.
func (c waitsRule) checkFailedTicks(job Job) {
	var failed []*Run // the last attempts, under one lease
	for _, attempts := range c.attemptsByTick(job) {
		first, final := attempts[0], last(attempts)
		if len(failed) > 0 && failed[0].Token != first.Token {
			failed = nil
		}

		if len(failed) >= failedTickLimit && job.isScheduled(first.Tick) {
			waited := Span{last(failed).To - handOverTime - yieldTime, first.From}
			if c.availabilityOf(job.Child, 0, first.Process).covers(waited) && c.outageOf(first.Process, waited) == nil {
				c.failf(job.ID, first.From, "it stays on %v after %d failed ticks, though another node waits", first.Process, len(failed))
				return
			}
		}

		failed = append(failed, final)
		allFailed := !slices.ContainsFunc(attempts, func(r *Run) bool { return !r.isFailure() })
		if !allFailed || !job.isScheduled(first.Tick) || first.Token != final.Token || c.mayBeLost(job, first.Tick) {
			failed = nil
		}
	}
}
