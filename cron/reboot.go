package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// reboot is the schedule @reboot, which has no ticks. Other code does not test for this type, but
// reads the fields of its Kind.
type reboot struct{}

func (reboot) Next(time.Time) time.Time { return time.Time{} }

func (reboot) Kind() cronline.Kind {
	return cronline.Kind{RunsAtTakeOver: true, OpenEnded: true}
}

// runAtTakeOver prepares the run that each new holder of an @reboot job makes once, unless the job
// is paused. That run replaces any pending retry or rerun.
func (m *stateMachine) runAtTakeOver(now time.Time) {
	if m.takeOverRunPending && !m.Paused {
		m.log.Info("this node has taken the job over, and runs it once")
		m.endRetries()
		m.prepareRun(now, &entry{Tick: milliOf(now)})
	}
}

// endsWithHolder reports whether the job's runs are being stopped because this holder is stopping,
// and that is their normal end, as it is for @reboot.
func (m *stateMachine) endsWithHolder() bool { return m.plan.kind.OpenEnded && m.mode == stoppingRuns }

// isReplacedAtTakeOver reports whether run is an @reboot run that was interrupted by a change of
// holder. Such a run is not recorded as a result, because a change of holder is the normal end of a
// long-running @reboot command, and the next holder starts the command again.
func (m *stateMachine) isReplacedAtTakeOver(run *entry) bool {
	return run.Outcome == Interrupted && !run.Final && (m.endsWithHolder() || m.takeOverRunPending)
}
