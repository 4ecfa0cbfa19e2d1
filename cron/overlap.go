package cron

import (
	"slices"
	"time"
)

// A run is open until its result is final. With Job.Overlap, several runs can be open at once.
// state.Run is the run that was opened last, and the only run whose failed attempt is retried, or
// whose unstarted attempt is undone. The other open runs are in state.Earlier.

// maxOverlap is how many runs of a job may be in progress at once. The limit exists because the
// records of all those runs have to fit into the job's checkpoint.
const maxOverlap = 10

// openRuns returns the runs that are in progress or wait for another attempt, the latest first.
func (s *state) openRuns() []*entry {
	runs := slices.Clone(s.Earlier)
	if s.Run != nil {
		runs = slices.Insert(runs, 0, s.Run)
	}
	return runs
}

// runsInProgress returns the runs in state.Run and state.Earlier whose current attempt has no known
// outcome yet.
func (s *state) runsInProgress() []*entry {
	return slices.DeleteFunc(s.openRuns(), func(run *entry) bool { return run.Outcome != "" })
}

// canOpenRun reports whether a new run may begin now, given Job.Overlap and the runs that have no
// final result yet. If state.Run only waits for a retry, it does not count, because the new run
// replaces it.
func (m *stateMachine) canOpenRun() bool {
	others := len(m.Earlier)
	if m.isRunning() {
		others++
	}
	return others == 0 || m.plan.Overlap && others < maxOverlap && !m.hasPreparedAttempt() && !m.awaitsReport()
}

// prepareRun makes run the job's latest unfinished run (state.Run), and records its next attempt in
// the state, to be started after the save.
func (m *stateMachine) prepareRun(now time.Time, run *entry) {
	m.openRun(run)
	m.prepareAttempt(now)
}

// openRun stores run in state.Run. The previous state.Run gets its final result if it waits for
// another attempt, and otherwise moves to state.Earlier.
func (m *stateMachine) openRun(run *entry) {
	if m.awaitsRetry() {
		m.closeRun(m.Run)
	}
	m.Earlier = slices.DeleteFunc(m.openRuns(), func(open *entry) bool { return open == run })
	m.Run, m.takeOverRunPending = run, false
}

// earlierRerun returns the oldest run in state.Earlier that was interrupted and waits for a rerun.
// It returns nil if there is none, or if something else comes first: a prepared attempt, the next
// attempt of state.Run, or the wait for an earlier holder's results.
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

// rerunEarlier prepares the rerun of one interrupted run in state.Earlier. It makes the run's
// result final instead if the job is paused, or no longer has Job.Overlap.
func (m *stateMachine) rerunEarlier(now time.Time) {
	switch run := m.earlierRerun(); {
	case run == nil:
	case m.Paused || !m.plan.Overlap:
		m.closeRun(run)
	case m.takeSlotIfNeeded(now, run.dueAt()):
		m.prepareRun(now, run)
	}
}
