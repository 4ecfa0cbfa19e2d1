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
	runs := failedRunsUpTo(f, job)
	if len(runs) == 0 { // the job has not saved the run yet
		return true
	}
	wasDueInRun := func(r cron.Result) bool { return r.Tick.After(f.Tick) && r.Tick.Before(endOf(runs[0])) }
	isEndOfHang := a.Kind == problems.RunHangs && slices.ContainsFunc(job.Results, wasDueInRun)
	return isEndOfHang || runs[0].Outcome == cron.Interrupted
}

// unreportedFailure returns when a job of n first failed by itself after a message about its interrupted run, or zero.
// That message blamed the node or the server.
func (n *notification) unreportedFailure(id highlander.IDStatus) (at time.Time) {
	if n.Kind != problems.RunFailed || id.Failure == nil {
		return time.Time{}
	}
	job, _ := cron.DecodeStatus(id.Checkpoint)
	for _, run := range failedRunsUpTo(*id.Failure, job) {
		switch isReported := endOf(run).Unix() <= n.Sent; {
		case isReported && run.Outcome == cron.Interrupted:
			return at
		case isReported:
			return time.Time{}
		case run.Outcome != cron.Interrupted:
			at = endOf(run)
		}
	}
	return time.Time{}
}

// failedRunsUpTo returns the run of f and the failed runs before it, the newest first, or nil if job lacks that run.
func failedRunsUpTo(f highlander.Failure, job cron.Status) []cron.Result {
	runs := slices.DeleteFunc(slices.Clone(job.Results), func(r cron.Result) bool { return !r.Outcome.IsFailure() })
	if i := slices.IndexFunc(runs, func(r cron.Result) bool { return r.Tick.Equal(f.Tick) }); i >= 0 {
		return runs[i:]
	}
	return nil
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }
