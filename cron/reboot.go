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
func (m *stateMachine) runAtTakeOver(now time.Time) {
	if m.takeOverRunPending && !m.Paused {
		m.log.Info("this node has taken the job over, and runs it once")
		m.endRetries()
		m.prepareRun(now, &entry{Tick: milliOf(now)})
	}
}

// endsWithHolder reports whether this holder is leaving, and that is the normal end of its runs.
func (m *stateMachine) endsWithHolder() bool { return m.plan.kind.OpenEnded && m.leaving }

// isReplacedAtTakeOver reports whether a change of holder has interrupted a run that the next holder
// starts anew. That is how a daemon ends, and no work is lost, so the run is not recorded.
func (m *stateMachine) isReplacedAtTakeOver(run *entry) bool {
	return run.Outcome == Interrupted && !run.Final && (m.endsWithHolder() || m.takeOverRunPending)
}
