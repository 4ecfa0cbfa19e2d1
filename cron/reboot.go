package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// reboot is the schedule @reboot. Its kind is all that other code knows of it.
type reboot struct{}

func (reboot) Next(time.Time) time.Time { return time.Time{} }

func (reboot) Kind() cronline.Kind {
	return cronline.Kind{IgnoresZone: true, RunsAtTakeOver: true, OpenEnded: true}
}

// runAtTakeOver begins the run that a new holder owes the job, if any. It replaces a retry or rerun.
func (l *ledger) runAtTakeOver(now time.Time) {
	if l.takeOverRunPending && !l.Paused {
		l.log.Info("this node has taken the job over, and runs it once")
		l.endRetries()
		l.beginRun(now, &entry{Tick: milliOf(now)})
	}
}

// endsWithHolder reports whether this holder is leaving, and that is the normal end of its runs.
func (l *ledger) endsWithHolder() bool { return l.plan.kind.OpenEnded && l.leaving }

// isReplacedAtTakeOver reports whether a change of holder has interrupted a run that the next holder
// starts anew. That is how a daemon ends, and no work is lost, so the run is not recorded.
func (l *ledger) isReplacedAtTakeOver(run *entry) bool {
	return run.Outcome == Interrupted && !run.Final && (l.endsWithHolder() || l.takeOverRunPending)
}
