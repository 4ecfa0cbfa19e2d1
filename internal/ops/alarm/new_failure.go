package alarm

import (
	"cmp"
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
	return run.Outcome == cron.Interrupted || a.Kind == problems.RunHangs && problems.HasHung(job, run)
}

// unreportedFailure returns when a job of n first failed by itself after a message about only interrupted runs, or zero.
// That message blamed the node or the server.
func (n *notification) unreportedFailure(id highlander.IDStatus) (at time.Time) {
	if n.Kind != problems.RunFailed || id.Failure == nil || id.Failure.InRow == 0 {
		return time.Time{}
	}
	reportedUntil := cmp.Or(n.LastRunEnd, time.Unix(n.Sent+1, 0).UnixMilli())
	for i, run := range failedRuns(id) {
		isReported, isOwn := endOf(run).UnixMilli() <= reportedUntil, run.Outcome != cron.Interrupted
		switch beginsSeries := i+1 >= id.Failure.InRow; {
		case isOwn && isReported:
			return time.Time{}
		case isOwn:
			at = endOf(run)
		case isReported && beginsSeries:
			return at
		}
	}
	return time.Time{}
}

// lastRunEnd returns the value for n.LastRunEnd after a message that was built from the latest cluster report.
func (t *tracker) lastRunEnd(n *notification) (end int64) {
	for _, k := range n.Keys {
		for _, run := range failedRuns(t.statusByKey[k]) {
			end = max(end, endOf(run).UnixMilli())
		}
	}
	return end
}

// failedRuns returns the runs of a job that have not succeeded, up to the last failure of its id. The newest is first.
func failedRuns(id highlander.IDStatus) []cron.Result {
	job, _ := cron.DecodeStatus(id.Checkpoint)
	return slices.DeleteFunc(job.Results, func(r cron.Result) bool {
		return !r.Outcome.IsFailure() || id.Failure == nil || r.Tick.After(id.Failure.Tick)
	})
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }
