package story

import (
	"slices"
	"time"

	"highlander"
	"highlander/cron"
)

// onceRule is the rule that an id never has two children, and that a tick starts once unless the
// job asks for more.
type onceRule struct{ *checker }

func (c onceRule) check() {
	for _, child := range c.children {
		runs := c.runs[child.ID]
		for i := 1; i < len(runs); i++ {
			c.checkSuccession(runs[i-1], runs[i])
		}
	}

	for _, run := range c.Runs {
		c.checkDaemon(run)
	}

	for _, job := range c.program.Jobs {
		for _, attempts := range c.attemptsByTick(job) {
			for n := 1; n < len(attempts); n++ {
				if previous, next := attempts[n-1], attempts[n]; !c.mayRepeat(job, attempts[:n], next) {
					c.failf(job.ID, next.From, "tick %s starts again after attempt %d has %s", clock(next.Tick), n, previous.outcome())
				}
			}
		}
	}
}

// checkDaemon checks that a daemon has no time-out, and is gone before its lease is released.
func (c onceRule) checkDaemon(run *Run) {
	switch d := run.Daemon; {
	case d.Cause == cron.ErrTimeout:
		c.failf(run.ID, d.To, "the daemon of run %d has timed out", run.Number)
	case d.LeaseLost && (d.Cause == highlander.ErrShutdown || d.Cause == highlander.ErrMoved) && !c.isCutOff(run, d.To):
		c.failf(run.ID, d.To, "the daemon of run %d has outlasted its lease", run.Number)
	}
}

// isCutOff reports whether an outage may have taken the lease of a run at t. An [Expire] is the
// outage of highlandertest, and lasts until the lease has ended.
func (c onceRule) isCutOff(run *Run, t time.Duration) bool {
	return c.outageOf(run.Process, Span{t, t}) != nil || slices.ContainsFunc(c.Commands, func(command *Command) bool {
		return command.Verb == Expire && command.ID == run.ID && command.contains(t)
	})
}

// mayRepeat reports whether a tick may start again after some attempts.
func (c onceRule) mayRepeat(job Job, attempts []*Run, next *Run) bool {
	previous := last(attempts)
	if previous.isFailure() && c.countFailures(job, attempts[:len(attempts)-1]) < job.Retries {
		return true
	}
	if !job.Rerun || len(attempts)-len(filter(attempts, (*Run).isFailure)) > maxReruns {
		return false
	}
	if previous.outcome() == cron.Interrupted {
		return true
	}

	// The attempt has a result. It counts as interrupted only if a holder has waited for it in vain.
	waited := c.cluster.Kind == InMemory || next.From >= previous.To+reportWait
	return waited && next.From <= c.reportedBy(job, previous.Process, previous.To)
}
