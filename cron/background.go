package cron

import (
	"fmt"
	"time"

	"highlander/internal/hooks"
)

// endBackground records how the background processes of an attempt have ended.
func (m *stateMachine) endBackground(run entry, end attemptEnd) {
	m.inBackground--
	background := BackgroundEnded
	attrs := []any{"tick", m.format(run.Tick.time()), "duration", end.took.Round(time.Millisecond)}
	if end.outcome == Succeeded {
		m.log.Info("the background processes of a run have ended", attrs...)
	} else {
		background = BackgroundStopped
		m.log.Warn("the background processes of a run were stopped", append(attrs, "cause", end.cause)...)
		m.noteStoppedBackground(run, end)
	}

	for _, e := range m.entries() {
		if e.Background == BackgroundRunning && e.Tick == run.Tick && e.Attempts == run.Attempts {
			e.Background = background
			m.changed = true
		}
	}
}

// noteStoppedBackground makes a run the last failure of its job, unless its command has failed already,
// or its processes were meant to stop: at an operator's request, or together with the holder.
func (m *stateMachine) noteStoppedBackground(run entry, end attemptEnd) {
	if run.Outcome.IsFailure() || end.byOperator || m.endsWithHolder() {
		return
	}

	failure := fmt.Sprintf("%s: its background processes were stopped: %s", end.outcome, end.cause)
	stopped := hooks.RunEnd{Tick: run.Tick.time(), Time: run.started().Add(end.took), Node: run.Node, Error: failure}
	m.ended = append(m.ended, runEnd{RunEnd: stopped})
	m.changed = true
}

// abandonBackground records that no background process has outlived the lease of an earlier holder.
func (m *stateMachine) abandonBackground() {
	for _, e := range m.entries() {
		if e.Background == BackgroundRunning {
			e.Background = BackgroundStopped
			m.changed = true
		}
	}
}

// entries returns the open runs and the results.
func (s *state) entries() []*entry {
	all := s.openRuns()
	for i := range s.Results {
		all = append(all, &s.Results[i])
	}
	return all
}
