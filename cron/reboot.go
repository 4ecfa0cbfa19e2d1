package cron

import "time"

// runAtTakeOver begins the one run of a job with the schedule @reboot. It replaces a retry or rerun.
func (l *ledger) runAtTakeOver(now time.Time) {
	if l.takeOverDue && !l.Paused {
		l.log.Info("this node has taken the job over, and runs it once")
		l.endRetries()
		l.beginRun(now, &entry{Tick: milliOf(now)})
	}
}

// isReplacedAtTakeOver reports whether a run of @reboot was interrupted by a change of holder. That
// is how a daemon ends, and no work is lost, so it is not recorded.
func (l *ledger) isReplacedAtTakeOver(run *entry) bool {
	return l.plan.runsAtTakeOver() && run.Outcome == Interrupted && !run.Final && (l.leaving || l.takeOverDue)
}
