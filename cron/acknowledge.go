package cron

import (
	"time"

	"highlander/internal/hooks"
)

// An operator acknowledges failures with [Client.Reset]. The mark is part of each result, so it follows
// the history to the next holder or to a new id, and never covers a later failure.

// IsFailing reports whether [Client.Reset] has something to acknowledge: a run that has not succeeded,
// or a missed tick, since the last success or reset. A pause does not change that.
func (s Status) IsFailing() bool { return len(openFailures(s.Results)) > 0 }

// openFailures returns the indexes of the failures that are neither acknowledged nor followed by a success.
func openFailures(results []Result) (indexes []int) {
	var succeeded time.Time // a tick; if runs overlap, a later tick may have failed before that run ended
	for i, r := range results {
		isFailure := r.Outcome.IsFailure() || r.Outcome == Missed || r.Background == BackgroundStopped
		switch {
		case r.Acknowledged, !r.Tick.After(succeeded):
		case isFailure:
			indexes = append(indexes, i)
		case r.Outcome == Succeeded:
			succeeded = r.Tick
		}
	}
	return indexes
}

// acknowledge marks the open failures, and reports whether there were any.
func (m *stateMachine) acknowledge(now time.Time) bool {
	open := openFailures(m.status().Results)
	if len(open) == 0 {
		return false
	}

	for _, i := range open {
		m.Results[i].Acknowledged = max(m.Results[i].Ticks, 1)
	}
	m.AcknowledgedAt = milliOf(now)
	m.ended = append(m.ended, runEnd{RunEnd: hooks.RunEnd{Acknowledges: true}})
	return true
}

// repeatAcknowledgement ends the id's series of failures, in case the last holder has saved an
// acknowledgement and died before it could do that.
func (h *holder) repeatAcknowledgement() {
	if run, _ := h.status().LastRun(); run.Acknowledged {
		h.control.ReportRun(hooks.RunEnd{Acknowledges: true})
	}
}

func (e entry) isAcknowledged() bool { return e.Acknowledged == max(e.Ticks, 1) }
