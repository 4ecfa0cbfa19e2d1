package alarm

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/problems"
)

// While an alert or a notification is open, a new failure of the child or job must still be reported. But a
// single cause must not produce two messages. The functions in this file distinguish a new failure from a
// failure whose cause has already been reported.

// covers reports whether the alert's message also accounts for the failure f, so that f needs no alert of its
// own. checkpoint is the checkpoint of the id that failed.
func (a *alert) covers(f highlander.Failure, checkpoint []byte) bool {
	if isFailure(a.Kind) {
		return true
	}
	if f.Tick.IsZero() {
		// If repeated failures have left the id without a holder, the alert about the missing holder has the
		// same Since as those failures.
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

// unreportedFailure looks for a run of the job id that failed by itself, as opposed to being interrupted, after
// n had reported only interrupted runs. Such a run needs another message, because the earlier message blamed
// the node or the server. It returns when the first such run ended, or zero if there is none.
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

// lastRunEnd returns when the newest known failed run of n's jobs ended. The result is stored in n.LastRunEnd
// once a message that was built from the latest cluster report has been sent.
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
