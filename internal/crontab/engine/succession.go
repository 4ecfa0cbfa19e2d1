package engine

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// Editing a crontab line can change its job's id, and the job with the new id has no record of the
// ticks that ran under the old id. So when a job is added to the crontab, the time after which its
// ticks are due is derived from the saved states of the removed jobs. This works even if the nodes'
// clocks differ, or the previous holder has died.

// removedJob is a job of the crontab that still has records in the cluster, but is not in the
// active version, the list of jobs that the crontab's holder serves.
type removedJob struct {
	highlander.IDStatus
	status cron.Status
	origin cronline.Origin
	kind   cronline.Kind

	inPreviousVersion bool // the job was served until the current change of the crontab, and not removed earlier
	readyToRename     bool // ID is the former id of a renamed job, whose runs on this holder have ended
}

// removedJobs returns the jobs in the cluster's report that belong to the crontab with the given
// name and are not in kept. It checks each job's saved state, because unrelated ids can also begin
// with "NAME/".
func removedJobs(report highlander.Report, name string, kept []Job, before joinedJobs) []removedJob {
	var removed []removedJob
	isKept := idsOf(kept)
	for _, id := range report.IDs {
		if isKept[id.ID] || !strings.HasPrefix(id.ID, JobID(name, "")) {
			continue
		}
		if status, err := cron.DecodeStatus(id.Checkpoint); err == nil && status.Crontab == name {
			removed = append(removed, removedJob{
				IDStatus:          id,
				status:            status,
				origin:            cronline.OriginOf(id.Checkpoint),
				kind:              parseSchedule(status.Schedule, nil).Kind,
				inPreviousVersion: before.has(id.ID),
			})
		}
	}
	return removed
}

// predecessors returns, by the id of each newly added job in joining, the removed job that it
// replaces, if any. That is the same crontab line under another id, or else the most similar
// removed job with the same schedule. Each removed job is matched at most once. Ties are broken by
// the order of the crontab's lines, so joining must be in the order of the file.
func predecessors(joining []Job, removed []removedJob) map[string]*removedJob {
	type pair struct {
		id      string
		removed *removedJob
		rank    []int // compared element by element; the lowest is the best match
	}
	var pairs []pair
	for _, job := range joining {
		for i := range removed {
			if r := &removed[i]; r.isSameLine(job) || r.hasScheduleOf(job) && !r.isUnrelatedTo(job) {
				shared, different := r.compare(job)
				rank := []int{oneUnless(r.wasToBecome(job)), oneUnless(r.isSameLine(job)), oneUnless(r.inPreviousVersion), -shared, different}
				pairs = append(pairs, pair{job.ID, r, rank})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int {
		return cmp.Or(slices.Compare(a.rank, b.rank), a.removed.origin.Source.Compare(b.removed.origin.Source))
	})

	found, taken := map[string]*removedJob{}, map[string]bool{}
	for _, p := range pairs {
		if found[p.id] == nil && !taken[p.removed.ID] {
			found[p.id], taken[p.removed.ID] = p.removed, true
		}
	}
	return found
}

func oneUnless(condition bool) int {
	if condition {
		return 0
	}
	return 1
}

// isUnrelatedTo reports whether r and job are in different files of a directory, which may belong to different
// teams, and their commands share no word.
func (r removedJob) isUnrelatedTo(job Job) bool {
	if before, after := r.origin.Source.File, job.origin.Source.File; before == "" || after == "" || before == after {
		return false
	}
	shared, _ := r.compare(job)
	job.Text = ""
	job.origin = job.originIn(job.origin.Crontab)
	withoutCommand, _ := r.compare(job)
	return shared == withoutCommand
}

// wasToBecome reports whether r is the former id of job: r's state names job.ID as its new id.
func (r removedJob) wasToBecome(job Job) bool { return r.origin.Becomes(job.ID) }

// isSameLine reports whether job is certainly the same crontab line as r, under another id: it has
// the same command, or r's state names job.ID as its new id.
func (r removedJob) isSameLine(job Job) bool {
	return r.origin.Command == job.origin.Command || r.wasToBecome(job)
}

// hasScheduleOf reports whether job has the same schedule as r, and also the same next tick, which
// can differ if the time zone has changed. Unless r is paused or @reboot, it also requires that r
// was served until the current change of the crontab.
func (r removedJob) hasScheduleOf(job Job) bool {
	asStored := safeerr.Line(strings.Join(strings.Fields(job.Schedule), " "), len(r.status.Schedule))
	switch {
	case job.schedule.RunsAtTakeOver:
		return r.kind.RunsAtTakeOver
	case r.status.Schedule != asStored:
		return false
	case r.status.Paused: // a paused job has no next tick to compare
		return true
	}
	last, next := r.progress()
	return r.inPreviousVersion && !next.IsZero() && job.schedule.Next(last).Equal(next)
}

// hasBlockingRun reports whether r, which the current change of the crontab has removed, has a run
// in progress that its successor must wait for. It is false if the successor has Job.Overlap. It is
// also false for an @reboot successor, because the old command is then stopped instead of awaited.
func (r removedJob) hasBlockingRun(successor Job) bool {
	waitsForRuns := !successor.Overlap && !successor.schedule.OpenEnded
	return r.inPreviousVersion && waitsForRuns && len(runsInProgress(r.IDStatus, r.status)) > 0
}

// hasLostRun reports whether the holder of r has died or lost its lease during a run. The successor
// then has to be served under r's id at first, because only a holder of that id can record the
// run's outcome. It is false for an @reboot successor, and if r was removed before the current
// change of the crontab.
func (r removedJob) hasLostRun(successor Job) bool {
	isAbandoned := r.Holder.Node == "" && len(unendedRuns(r.status)) > 0
	return r.inPreviousVersion && isAbandoned && !successor.schedule.OpenEnded
}

// runsInProgress returns the runs of a job that may still be running. A job without a holder has
// none.
func runsInProgress(id highlander.IDStatus, status cron.Status) []cron.Result {
	if id.Holder.Node == "" {
		return nil
	}
	return unendedRuns(status)
}

// unendedRuns returns the runs of a job that have no outcome yet.
func unendedRuns(status cron.Status) []cron.Result {
	if status.Running == nil {
		return nil
	}
	open := append([]cron.Result{*status.Running}, status.Earlier...)
	return slices.DeleteFunc(open, func(run cron.Result) bool { return run.Outcome != "" })
}

// joinOf returns the [cronline.Join] for a job that is added to the crontab at now. A job that
// replaces a removed job, its predecessor, normally continues after the predecessor's last tick. A
// job without a predecessor starts at now, and does not catch up.
func joinOf(job Job, predecessor *removedJob, removed []removedJob, now time.Time) *cronline.Join {
	if predecessor == nil {
		return &cronline.Join{After: skipStartedTicks(job, now, removed, now)}
	}

	last, next := predecessor.progress()
	if predecessor.isSameLine(job) {
		// If the crontab line was removed earlier and is now back, it does not catch up on the
		// ticks of its absence. But if its next tick is at most reviewInterval overdue, assume that
		// the line was never really absent, and that a holder stopped in the middle of changing its
		// id. That tick then still runs.
		if !predecessor.inPreviousVersion {
			if now.Sub(next) > reviewInterval {
				last = now
			}
			last = skipStartedTicks(job, last, removed, now)
		}
		join := predecessor.joinAfter(last)
		join.Continues = predecessor.readyToRename
		return join
	}
	if predecessor.status.IsAhead(now) {
		last = now
	}

	join := predecessor.joinAfter(skipStartedTicks(job, last, removed, now))
	if !next.After(join.After) {
		join.Missed = next
	}
	return join
}

// joinAfter returns the Join for a job that runs the ticks after last, and inherits the history and
// the current series of failures from r.
func (r removedJob) joinAfter(last time.Time) *cronline.Join {
	join := &cronline.Join{After: last, Former: r.Checkpoint, Key: cronline.KeyOf(r.ID, r.Checkpoint)}

	// Inherit r.Failure only if the job's last run has neither succeeded nor been acknowledged.
	// r.Failure is updated after the job's state is saved, so it may show a series of failures that
	// has already ended.
	run, _ := r.status.LastRun()
	f := r.Failure
	hasFailedRuns := f != nil && f.InRow > 0 && !f.Tick.IsZero()
	if hasFailedRuns && run.Outcome != cron.Succeeded && !run.Acknowledged {
		evidence := hooks.Evidence{ExitCode: f.ExitCode, Output: f.Output}
		end := hooks.RunEnd{Tick: f.Tick, Time: f.Time, Node: f.Node, Error: f.Error, Evidence: evidence}
		join.Failing = &hooks.FailedRuns{Last: end, InRow: f.InRow, Since: f.Since}
	}
	return join
}

// skipStartedTicks returns floor, or the latest tick of job's schedule that a removed job has
// already started, if that is later. It checks all removed jobs, because the match with a
// predecessor is only a guess: any removed job may have been the same crontab line as job, and its
// tick would then run twice.
func skipStartedTicks(job Job, floor time.Time, removed []removedJob, now time.Time) time.Time {
	for _, r := range removed {
		// Accept a tick that is slightly later than now, because this node's clock may be behind
		// the clock of the node that started it. IsAhead excludes ticks that are far in the future.
		tick := r.lastStarted()
		if tick.After(floor) && !r.status.IsAhead(now) && job.schedule.Next(tick.Add(-time.Nanosecond)).Equal(tick) {
			floor = tick
		}
	}
	return floor
}

// lastStarted returns the latest tick for which the removed job may have started a run.
func (r removedJob) lastStarted() time.Time {
	runs := slices.Concat(r.status.Earlier, r.status.Results)
	if r.status.Running != nil {
		runs = append(runs, *r.status.Running)
	}

	var latest time.Time
	for _, run := range runs {
		if run.Attempts > 0 && !run.Manual && run.Tick.After(latest) {
			latest = run.Tick
		}
	}
	if latest.IsZero() { // the job keeps few results, and all scheduled runs may have dropped out of them
		latest, _ = r.progress()
	}
	return latest
}

// progress returns the time up to which the removed job has handled its ticks, and its next tick,
// which is zero if the job was paused. Unless the job was paused, a tick that was saved but never
// started counts as not handled.
func (r removedJob) progress() (last, next time.Time) {
	s := r.status
	run := s.Running
	hasUnstartedTick := run != nil && run.Attempts == 0 && !run.Manual
	if hasUnstartedTick && !s.Paused {
		return run.Tick.Add(-time.Nanosecond), run.Tick
	}
	return s.Last, s.Next
}
