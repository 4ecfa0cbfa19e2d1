package cron

import (
	"slices"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// An operator acknowledges failures with [Client.Reset]. The acknowledgement is stored in each
// affected result. So it moves with the results to the next holder or to a new id, and never
// applies to a later failure.

// IsFailing reports whether any of these has happened since the job's last success or reset: a run
// has not succeeded, a tick was missed, or the background processes of a run were stopped, even if
// its command succeeded. [Client.Reset] acknowledges such failures. Pausing the job does not change
// the answer.
func (s Status) IsFailing() bool { return len(openFailures(s.Results)) > 0 }

// openFailures returns the indexes of the results that make a job failing: runs that did not
// succeed, missed ticks, and runs whose background processes were stopped. It leaves out a result
// that is acknowledged, or is followed by a successful run of a later tick.
func openFailures(results []Result) (indexes []int) {
	// succeeded is the latest tick that has succeeded. Ticks are compared, and not positions in
	// results, because overlapping runs can end out of order.
	var succeeded time.Time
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

// noteRecovery sets RecoveredAt if s.Results[i] is a success that leaves no failure open, and the job
// had a failed run until then.
func (s *state) noteRecovery(i int) {
	results := s.status().Results
	earlier := results[i+1:]
	isFailedRun := func(j int) bool { return earlier[j].Outcome.IsFailure() && !cronline.MeansStopped(earlier[j].Error) }
	if results[i].Outcome == Succeeded && len(openFailures(results)) == 0 && slices.ContainsFunc(openFailures(earlier), isFailedRun) {
		s.RecoveredAt = milliOf(results[i].Started.Add(results[i].Duration))
	}
}

// acknowledge acknowledges the job's failures for an operator, and reports whether there were any.
func (m *stateMachine) acknowledge(now time.Time) bool {
	if !m.markAcknowledged() {
		return false
	}
	m.AcknowledgedAt = milliOf(now)
	m.ended = append(m.ended, runEnd{Acknowledges: true})
	return true
}

// markAcknowledged marks the results that openFailures finds as acknowledged, and reports whether
// there were any.
func (s *state) markAcknowledged() bool {
	open := openFailures(s.status().Results)
	for _, i := range open {
		s.Results[i].Acknowledged = max(s.Results[i].Ticks, 1)
	}
	return len(open) > 0
}

// dropFailures lets a job that was retired return without its failures. The results stay in the
// job's history, but raise no alarm and do not count against any host. That includes the runs that
// were unfinished when the job was retired, so call it after takeOver.
func (m *stateMachine) dropFailures() {
	m.markAcknowledged()
	m.Failing, m.ended = failureCount{}, nil
}

// repeatAcknowledgement tells the singleton that the job's last failure is acknowledged, if the
// state says so. The previous holder may have saved the acknowledgement, and died before it could
// tell its own singleton.
func (h *holder) repeatAcknowledgement() {
	if run, _ := h.status().LastRun(); run.Acknowledged {
		h.control.ReportRun(hooks.RunEnd{Acknowledges: true})
	}
}

func (e entry) isAcknowledged() bool { return e.Acknowledged == max(e.Ticks, 1) }
