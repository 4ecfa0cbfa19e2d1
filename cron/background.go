package cron

import (
	"fmt"
	"time"

	"highlander/internal/hooks"
)

// endBackground records how the background processes that an attempt's command left behind have
// ended: by themselves, or because they were stopped.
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

// noteStoppedBackground is called when the background processes of a run were stopped. It adds a
// failure to m.ended, which becomes the id's last failure after the next save. It does nothing if
// the run's command has already failed, or if the stop was intended: an operator asked for it, or
// an @reboot run ended with its holder.
func (m *stateMachine) noteStoppedBackground(run entry, end attemptEnd) {
	if run.Outcome.IsFailure() || end.byOperator || m.endsWithHolder() {
		return
	}

	failure := fmt.Sprintf("%s: its background processes were stopped: %s", end.outcome, end.cause)
	stopped := hooks.RunEnd{Tick: run.Tick.time(), Time: run.started().Add(end.took), Node: run.Node, Error: failure}
	m.ended = append(m.ended, runEnd{RunEnd: stopped})
	m.changed = true
}

// abandonBackground marks the background processes of an earlier holder as stopped, because they
// were stopped when that holder's lease ended.
func (m *stateMachine) abandonBackground() {
	for _, e := range m.entries() {
		if e.Background == BackgroundRunning {
			e.Background = BackgroundStopped
			m.changed = true
		}
	}
}

// entries returns pointers to all open runs and all results, so that the caller can change them.
func (s *state) entries() []*entry {
	all := s.openRuns()
	for i := range s.Results {
		all = append(all, &s.Results[i])
	}
	return all
}
