package alarm

import (
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/problems"
)

// An open message must not hide a new failure of the work, but one cause must send only one message. The functions
// in this file tell a new failure from one that has the same cause as an open message.

// covers reports whether the message of a stands for the failure f too. checkpoint is that of the failed id.
func (a *alert) covers(f highlander.Failure, checkpoint []byte) bool {
	if isFailure(a.Kind) {
		return true
	}
	if f.Tick.IsZero() {
		// If failures have left an id without a holder, that error has the same start as the failures.
		return f.Stuck || f.Time.Unix() <= a.Since || f.Since.Unix() == a.Since
	}

	job, _ := cron.DecodeStatus(checkpoint)
	i := slices.IndexFunc(job.Results, func(r cron.Result) bool { return r.Tick.Equal(f.Tick) && r.Outcome.IsFailure() })
	if i < 0 { // the job has not saved the run yet
		return true
	}
	run := job.Results[i]
	wasDueInRun := func(r cron.Result) bool { return r.Tick.After(run.Tick) && r.Tick.Before(endOf(run)) }
	isEndOfHang := a.Kind == problems.RunHangs && slices.ContainsFunc(job.Results, wasDueInRun)
	return isEndOfHang || run.Outcome == cron.Interrupted
}

// unreportedFailure returns when a job of n first failed by itself after a message about only interrupted runs, or zero.
// That message blamed the node or the server.
func (n *notification) unreportedFailure(id highlander.IDStatus) (at time.Time) {
	if n.Kind != problems.RunFailed || id.Failure == nil {
		return time.Time{}
	}
	job, _ := cron.DecodeStatus(id.Checkpoint)
	wasInterrupted := false
	for _, run := range job.Results {
		isReported := endOf(run).Unix() <= n.Sent
		switch {
		case run.Outcome == cron.Succeeded && wasInterrupted:
			return at
		case run.Outcome == cron.Interrupted:
			wasInterrupted = wasInterrupted || isReported
		case !run.Outcome.IsFailure():
		case isReported:
			return time.Time{}
		case !run.Tick.After(id.Failure.Tick): // or else its output is not stored yet
			at = endOf(run)
		}
	}
	if !wasInterrupted {
		return time.Time{}
	}
	return at
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }
