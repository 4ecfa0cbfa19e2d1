package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/async"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
)

// reviewInterval is how often the nameHolder searches the cluster for records of removed jobs, when
// no such records are known to be left. The search is needed because, in an embedded cluster, a
// former holder that was frozen can bring back the records of removed jobs when it wakes.
const reviewInterval = 30 * time.Second

// maxForgetCalls limits the concurrent calls of Forget, so that they do not crowd out renewals.
const maxForgetCalls = 16

// retire deletes from the cluster the records of removed jobs whose last runs have ended, and
// starts serving the @reboot jobs that replace them, which had to wait for that. It returns how
// long to wait before the next call.
func (h *nameHolder) retire(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	report, err := h.set.cluster.Inspect(ctx)
	if err != nil {
		return retryInterval
	}

	// removedJobs does not find a job that was removed before its first save, because it has no
	// state that names its crontab. So also include the ids that this holder has itself stopped
	// serving.
	kept := idsOf(h.jobs)
	remaining := map[string]removedJob{}
	for _, id := range report.IDs {
		if h.closed[id.ID] && !kept[id.ID] {
			remaining[id.ID] = removedJob{}
		}
	}
	for _, r := range removedJobs(report, h.set.Name, h.jobs, nil) {
		remaining[r.ID] = r
	}

	held := map[string]bool{}
	for _, id := range report.IDs {
		held[id.ID] = id.Holder.Node != ""
	}
	for id, s := range h.successors {
		if s.join != nil && !held[id] {
			h.open(s.job, s.join)
			s.join = nil
			h.successors[id] = s
		}
		if s.join == nil && h.lines[s.job.ID].hasJoined() {
			delete(h.successors, id)
		}
	}

	ready := slices.DeleteFunc(slices.Sorted(maps.Keys(remaining)), func(id string) bool {
		_, awaitsSuccessor := h.successors[id]
		return held[id] || awaitsSuccessor || remaining[id].mayBeAwaited()
	})
	for i, err := range async.Each(ctx, ready, maxForgetCalls, func(id string) error { return h.forget(ctx, id, remaining[id]) }) {
		if err == nil || errors.Is(err, highlander.ErrUnknownID) {
			delete(remaining, ready[i])
		}
	}
	maps.DeleteFunc(h.closed, func(id string, _ bool) bool { _, ok := remaining[id]; return !ok })
	if len(remaining) > 0 {
		return h.pauses.Next()
	}
	return reviewInterval
}

// ForgetJobs calls forget for each job of the named crontab or set in the report, until a call fails. Call it when the
// name itself is forgotten, because no holder retires the jobs then.
func ForgetJobs(ctx context.Context, report highlander.Report, name string, forget func(context.Context, string) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	async.Each(ctx, removedJobs(report, name, nil, nil), maxForgetCalls, func(job removedJob) error {
		if err := forget(ctx, job.ID); err != nil && !errors.Is(err, highlander.ErrUnknownID) {
			fail(fmt.Errorf("its job %q: %w", job.ID, err))
		}
		return nil
	})
	return context.Cause(ctx)
}

// ForgetFollowers implements [hooks.Leader]. It waits for runs that still drain on another node, and gives up if the
// set is served again.
func (n nameService) ForgetFollowers(ctx context.Context) {
	c, name := n.set.cluster, n.set.Name
	for again := true; again; again = retry.Sleep(ctx, retryInterval) {
		report, err := c.Inspect(ctx)
		isBack := slices.ContainsFunc(report.IDs, func(id highlander.IDStatus) bool { return id.ID == name })
		if isBack || errors.Is(err, highlander.ErrClosed) || err == nil && ForgetJobs(ctx, report, name, c.Forget) == nil {
			return
		}
	}
}

// mayBeAwaited reports whether another process may still need to read the result of the job's last run.
// "highlander cron trigger --wait" reads the result of a triggered run, and the node that runs --notify reads
// the result of a failed run.
func (r removedJob) mayBeAwaited() bool {
	const readTime = 5 * time.Second
	run, _ := r.status.LastRun()
	isIntended := r.kind.OpenEnded || cronline.MeansStopped(run.Error)
	hasFailed := run.Outcome.IsFailure() && !run.Acknowledged && !isIntended
	return (run.Manual || hasFailed) && time.Since(run.Started.Add(run.Duration)).Abs() < readTime
}

// forget deletes the records of one removed job from the cluster.
func (h *nameHolder) forget(ctx context.Context, id string, last removedJob) error {
	if err := h.set.cluster.Forget(ctx, id); err != nil {
		return err
	}

	// With its records deleted, the status no longer shows the job, so only the log can tell that
	// its last run was interrupted. That is not needed for a job that has only changed its id,
	// because its history continues under its new id.
	if run, ok := last.unfinishedRun(); ok && last.origin.NewID == "" {
		message := "the last run of a job that is no longer in the crontab was interrupted"
		if h.set.List != nil {
			message = "the last run of a job that is no longer in the set was interrupted"
		}
		h.log.Warn(message, "job", id, "tick", run.Tick.Format(time.RFC3339), "ran_on", run.Node)
	}
	h.log.Info("a job that is no longer in the "+h.set.noun()+" is retired", "job", id, "paused", last.status.Paused)
	return nil
}

// unfinishedRun returns the last run of a removed job that has no holder, and true if that run was
// interrupted or has no outcome. It returns false for @reboot, because such a run is not expected
// to finish.
func (r removedJob) unfinishedRun() (cron.Result, bool) {
	run, ok := r.status.LastRun()
	if open := r.status.Running; open != nil && open.Attempts > 0 {
		run, ok = *open, true
	}
	isUnfinished := run.Outcome == "" || run.Outcome == cron.Interrupted
	return run, ok && isUnfinished && !r.kind.OpenEnded
}
