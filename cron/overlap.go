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

// goingRuns returns the open runs whose attempt has no known outcome.
func (s *state) goingRuns() []*entry {
	return slices.DeleteFunc(s.openRuns(), func(run *entry) bool { return run.Outcome != "" })
}

// hasRoom reports whether another run may begin, in place of a retry if one waits.
func (l *ledger) hasRoom() bool {
	others := len(l.Earlier)
	if l.isRunning() {
		others++
	}
	return others == 0 || l.plan.Overlap && others < maxOverlap && !l.hasBegun() && !l.awaitsReport()
}

// beginRun begins an attempt of run, beside those that are going.
func (l *ledger) beginRun(now time.Time, run *entry) {
	l.openRun(run)
	l.beginAttempt(now)
}

// openRun makes run the latest open run, in place of one that waits for a retry.
func (l *ledger) openRun(run *entry) {
	if l.awaitsRetry() {
		l.closeRun(l.Run)
	}
	l.Earlier = slices.DeleteFunc(l.openRuns(), func(open *entry) bool { return open == run })
	l.Run, l.takeOverRunPending = run, false
}

// earlierRerun returns an earlier run that was interrupted and can start again now, or nil.
func (l *ledger) earlierRerun() *entry {
	if l.hasBegun() || l.awaitsRetry() || l.awaitsReport() {
		return nil
	}
	for _, run := range slices.Backward(l.Earlier) {
		if run.Outcome != "" {
			return run
		}
	}
	return nil
}

// rerunEarlier begins one rerun of an earlier run, or gives it up.
func (l *ledger) rerunEarlier(now time.Time) {
	switch run := l.earlierRerun(); {
	case run == nil:
	case l.Paused || !l.plan.Overlap:
		l.closeRun(run)
	case l.mayBegin(now, run.Tick.time()):
		l.beginRun(now, run)
	}
}
