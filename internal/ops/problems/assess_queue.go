package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// maxQueueTime is how long a run may wait for other runs of its crontab before that is a warning.
const maxQueueTime = time.Minute

// longWait returns the problem of a job that has been queued for too long. [blockingRuns.explain] later adds
// the runs that the job waits for, because they are in the checkpoints of other jobs.
func longWait(id highlander.IDStatus, job cron.Status, now time.Time) (_ Problem, found bool) {
	since, isQueued := queuedSince(job)
	if since.Before(id.Holder.Since) { // time without a holder does not count as time in the queue
		since = id.Holder.Since
	}
	return Problem{Kind: LongQueued, Since: since}, isQueued && now.Sub(since) >= maxQueueTime
}

// queuedSince returns since when a job has been waiting to start an attempt.
func queuedSince(job cron.Status) (_ time.Time, isQueued bool) {
	run := job.Running
	switch {
	case run == nil:
		return job.Next, job.Queued
	case run.Attempts == 0:
		return run.Due(), job.Queued
	case run.Outcome != "": // the run waits for a retry, which has to queue only if the job is from a crontab
		return job.RetryAt, job.Crontab != "" || job.Line > 0
	}

	// A run is executing, so the queued run would overlap with it. A queued tick is recorded as missed when the
	// next tick replaces it, so the wait began with the latest series of missed ticks, if there is one.
	since := job.Next
	if len(job.Results) > 0 && job.Results[0].Outcome == cron.Missed {
		since = job.Results[0].Tick
	}
	if since.Before(run.Started) {
		since = run.Started
	}
	return since, job.Queued
}

// blockingRuns lists the executing runs that queued jobs may be waiting for, the oldest first. It has at most
// one run of each job.
type blockingRuns []blockingRun

type blockingRun struct {
	id, holder, crontab string
	started             time.Time
}

func blockingRunsIn(ids []highlander.IDStatus) (blockers blockingRuns) {
	for _, id := range ids {
		job, _ := cron.DecodeStatus(id.Checkpoint) // an id that is not a job yields a status without runs
		run, isActive := oldestActiveRun(job)
		if !isActive || id.Holder.Node == "" {
			continue
		}
		if schedule, _ := cron.Parse(job.Schedule, nil); !cronline.KindOf(schedule).OpenEnded { // runs of @reboot do not block the queue
			blockers = append(blockers, blockingRun{id.ID, id.Holder.Node, job.Crontab, run.Started})
		}
	}
	slices.SortStableFunc(blockers, func(a, b blockingRun) int { return a.started.Compare(b.started) })
	return blockers
}

// isAboutQueue reports whether a job has the problem p because it is waiting in its crontab's queue.
func isAboutQueue(p Problem, id highlander.IDStatus) bool {
	if p.Kind != TickMissed {
		return p.Kind == LongQueued
	}
	job, _ := cron.DecodeStatus(id.Checkpoint) // cannot fail, because p was derived from this checkpoint
	return job.Queued
}

// explain adds to the problem of a queued job the runs that it waits for, and the remedy. Those are the runs on
// the job's node, and the runs of the same crontab that are still finishing on another node.
func (blockers blockingRuns) explain(p Problem, id highlander.IDStatus) Problem {
	var names []string
	for _, blocker := range blockers {
		if blocker.holder == id.Holder.Node || blocker.crontab != "" && blocker.crontab == p.crontab {
			names = append(names, fmt.Sprintf("%s (running since %s)", blocker.id, Time(blocker.started)))
		}
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}

	if p.Detail != "" {
		p.Detail += "; the next tick waits "
	}
	if len(names) == 0 {
		p.Detail += "on " + Host(id.Holder.Node) + "; see the log of that node"
	} else {
		p.Detail += "behind " + strings.Join(names, ", ") + "; end a run with highlander cron stop, set a --timeout, or raise --max-runs"
	}
	return p
}
