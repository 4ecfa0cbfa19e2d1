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
	job, _ := cron.DecodeStatus(id.Checkpoint)
	failures := slices.DeleteFunc(job.Results, func(r cron.Result) bool { return !r.Outcome.IsFailure() || r.Tick.After(id.Failure.Tick) })
	for i, run := range failures { // the newest first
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
		job, _ := cron.DecodeStatus(t.statusByKey[k].Checkpoint)
		for _, run := range slices.DeleteFunc(job.Results, func(r cron.Result) bool { return !r.Outcome.IsFailure() }) {
			end = max(end, endOf(run).UnixMilli())
		}
		if s, _ := t.describe(k, n.Kind); s.failure != nil { // this node's own failure may not be in the report yet
			end = max(end, s.failure.Time.UnixMilli())
		}
	}
	return end
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }
