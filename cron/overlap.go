package cron

import (
	"slices"
	"time"
)

// With Job.Overlap, several runs are open at once. state.Run is the one that began last, and the
// only one that can be retried or given back. The others are in state.Earlier.

// maxOverlap is how many runs of a job may go at once. They have to fit into its checkpoint.
const maxOverlap = 10

// openRuns returns the runs that are going or wait for another attempt, the one that began last first.
func (s *state) openRuns() []*entry {
	runs := slices.Clone(s.Earlier)
	if s.Run != nil {
		runs = slices.Insert(runs, 0, s.Run)
	}
	return runs
}

// runsInProgress returns the open runs whose attempt has no known outcome.
func (s *state) runsInProgress() []*entry {
	return slices.DeleteFunc(s.openRuns(), func(run *entry) bool { return run.Outcome != "" })
}

// canOpenRun reports whether another run may begin, in place of a retry if one waits.
func (m *stateMachine) canOpenRun() bool {
	others := len(m.Earlier)
	if m.isRunning() {
		others++
	}
	return others == 0 || m.plan.Overlap && others < maxOverlap && !m.hasPreparedAttempt() && !m.awaitsReport()
}

// prepareRun begins an attempt of run, beside those that are going.
func (m *stateMachine) prepareRun(now time.Time, run *entry) {
	m.openRun(run)
	m.prepareAttempt(now)
}

// openRun makes run the latest open run, in place of one that waits for a retry.
func (m *stateMachine) openRun(run *entry) {
	if m.awaitsRetry() {
		m.closeRun(m.Run)
	}
	m.Earlier = slices.DeleteFunc(m.openRuns(), func(open *entry) bool { return open == run })
	m.Run, m.takeOverRunPending = run, false
}

// earlierRerun returns an earlier run that was interrupted and can start again now, or nil.
func (m *stateMachine) earlierRerun() *entry {
	if m.hasPreparedAttempt() || m.awaitsRetry() || m.awaitsReport() {
		return nil
	}
	for _, run := range slices.Backward(m.Earlier) {
		if run.Outcome != "" {
			return run
		}
	}
	return nil
}

// rerunEarlier begins one rerun of an earlier run, or gives it up.
func (m *stateMachine) rerunEarlier(now time.Time) {
	switch run := m.earlierRerun(); {
	case run == nil:
	case m.Paused || !m.plan.Overlap:
		m.closeRun(run)
	case m.takeSlotIfNeeded(now, run.Tick.time()):
		m.prepareRun(now, run)
	}
}
