package story

import (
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
		c.checkTimeToStop(child)
	}

	c.checkAccountOnce()
	for _, line := range c.program.lines() {
		c.checkLineOnce(line)
	}
	setRule(c).checkSafety()

	for _, run := range c.Runs {
		c.checkDaemon(run)
	}

	for _, job := range c.program.Jobs {
		for _, attempts := range c.attemptsByTick(job) {
			for n := 1; n < len(attempts); n++ {
				if previous, next := attempts[n-1], attempts[n]; !c.isRetryOrRerun(job, attempts[:n], next) {
					c.failf(job.ID, next.From, "tick %s starts again after attempt %d has %s", clock(next.Tick), n, previous.outcome())
				}
			}
		}
	}
}

// checkSuccession requires that two consecutive runs of an id do not overlap, and that each new lease
// has a higher token.
func (c onceRule) checkSuccession(previous, next *Run) {
	switch {
	case next.From < previous.To:
		c.failf(next.ID, next.From, "it starts on %v while it runs on %v", next.Process, previous.Process)
	case next.Token < previous.Token, next.Token == previous.Token && !next.sharesLease(previous):
		c.failf(next.ID, next.From, "token %d follows token %d", next.Token, previous.Token)
	}
}

// checkAccountOnce checks the children that are added at run time.
func (c onceRule) checkAccountOnce() {
	for _, id := range []string{accountWorker.ID, accountJob.ID} {
		for i, runs := 1, c.runs[id]; i < len(runs); i++ {
			c.checkSuccession(runs[i-1], runs[i])
			if r := runs[i]; r.isJob() && r.Tick <= runs[i-1].Tick {
				c.failf(id, r.From, "tick %s follows tick %s", clock(r.Tick), clock(runs[i-1].Tick))
			}
		}
	}
}

// checkLineOnce requires that no tick starts twice, and that a line does not run beside itself. With
// Overlap it may, but on one node only, unless its command has changed.
func (c onceRule) checkLineOnce(line Line) {
	runs := c.runs[line.ID]
	for i, r := range runs {
		for _, earlier := range runs[:i] {
			sameJob := line.commandIn(earlier.CrontabVersion) == line.commandIn(r.CrontabVersion)
			switch {
			case earlier.Tick == r.Tick:
				c.failf(line.ID, r.From, "tick %s starts again", clock(r.Tick))
			case r.From < earlier.To && (!line.Overlap || (sameJob && r.Process != earlier.Process)):
				c.failf(line.ID, r.From, "it starts on %v while it runs on %v", r.Process, earlier.Process)
			}
		}
	}
}

// checkTimeToStop requires that a child learns of a lost lease early enough to stop before its successor starts.
func (c onceRule) checkTimeToStop(child Child) {
	for _, r := range c.runs[child.ID] {
		if need := c.cluster.timeToStop(child); r.Cause == highlander.ErrLeaseLost && r.TimeLeft < need {
			c.failf(r.ID, r.Told, "it has %v to stop, not %v", r.TimeLeft, need)
		}
	}
}

// checkDaemon checks that a daemon is gone before its lease is released.
func (c onceRule) checkDaemon(run *Run) {
	d := run.Daemon
	if d.LeaseLost && (d.Cause == highlander.ErrShutdown || d.Cause == highlander.ErrMoved) && !c.excusesDaemon(run, d.To) {
		c.failf(run.ID, d.To, "the daemon of run %d has outlasted its lease", run.Number)
	}
}

// isRetryOrRerun reports whether the job's options ask for a tick to start again after some attempts.
func (c onceRule) isRetryOrRerun(job Job, attempts []*Run, next *Run) bool {
	previous := last(attempts)
	if previous.isFailure() && c.countFailures(job, attempts[:len(attempts)-1]) < job.Retries {
		return true
	}
	if !job.Rerun || len(filter(attempts, (*Run).usesUpRerun)) > maxReruns {
		return false
	}
	return previous.outcome() == cron.Interrupted || c.excusesRerun(job, previous, next)
}
