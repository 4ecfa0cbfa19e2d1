package jobset

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// An edited line is a job with a new id, which knows nothing of the old one's ticks. So a job that
// joins a version goes on from the saved states of the jobs that have left it. That needs no
// agreement between clocks, and no last word from a holder that has died.

// removedJob is a job of the crontab that the active version lacks.
type removedJob struct {
	highlander.IDStatus
	status cron.Status
	origin cronline.Origin
	kind   cronline.Kind

	inPreviousVersion bool // the version before the active one had it
	readyToRename     bool // this holder has served its line under this id until now
}

// latestIn returns r as a later list has it, or nil. r may be nil.
func (r *removedJob) latestIn(later []removedJob) *removedJob {
	for _, latest := range later {
		if r != nil && latest.ID == r.ID {
			latest.readyToRename = r.readyToRename
			return &latest
		}
	}
	return nil
}

// removedJobs returns the jobs of a crontab in a report, except those that are kept. Other ids may
// begin with its name, too.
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

// predecessors returns the removed job that each joining job continues, by id. That is the same line
// under another id, or else the line of the same schedule that it most resembles. On a tie, the order
// of the file decides, in which joining must be. No removed job is continued twice.
func predecessors(joining []Job, removed []removedJob) map[string]*removedJob {
	type pair struct {
		id      string
		removed *removedJob
		rank    []int // the lower, the more likely
	}
	var pairs []pair
	for _, job := range joining {
		for i := range removed {
			if r := &removed[i]; r.isSameLine(job) || r.hasScheduleOf(job) {
				shared, different := r.compare(job)
				rank := []int{oneUnless(r.wasToBecome(job)), oneUnless(r.isSameLine(job)), oneUnless(r.inPreviousVersion), -shared, different, r.origin.Source.Line}
				pairs = append(pairs, pair{job.ID, r, rank})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return slices.Compare(a.rank, b.rank) })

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

// wasToBecome reports whether r was served for a line that had the id of a job.
func (r removedJob) wasToBecome(job Job) bool { return r.origin.Becomes(job.ID) }

// isSameLine reports whether a job is certainly r under another id.
func (r removedJob) isSameLine(job Job) bool {
	return r.origin.Command == job.origin.Command || r.wasToBecome(job)
}

// hasScheduleOf reports whether a job has the schedule of r, and would run when r was to run next.
func (r removedJob) hasScheduleOf(job Job) bool {
	asStored := safeerr.Line(strings.Join(strings.Fields(job.Schedule), " "), len(r.status.Schedule))
	switch {
	case job.schedule.RunsAtTakeOver:
		return r.kind.RunsAtTakeOver
	case r.status.Schedule != asStored:
		return false
	case r.status.Paused: // it has no next tick
		return true
	}
	last, next := r.progress()
	return r.inPreviousVersion && !next.IsZero() && job.schedule.Next(last).Equal(next)
}

// hasBlockingRun reports whether r has a run that its successor must not overlap. A daemon is stopped instead.
func (r removedJob) hasBlockingRun(successor Job) bool {
	waitsForRuns := !successor.Overlap && !successor.schedule.OpenEnded
	return r.inPreviousVersion && waitsForRuns && len(runsInProgress(r.IDStatus, r.status)) > 0
}

// hasLostRun reports whether r has lost its holder during a run, which only a holder of r can record.
func (r removedJob) hasLostRun(successor Job) bool {
	isAbandoned := r.Holder.Node == "" && len(unendedRuns(r.status)) > 0
	return r.inPreviousVersion && isAbandoned && !successor.schedule.OpenEnded
}

// runsInProgress returns the runs of a job that may still be going on the node that holds it.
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

// joinOf returns where a job goes on that joins at now. Without a predecessor it does not catch up.
func joinOf(job Job, predecessor *removedJob, removed []removedJob, now time.Time) *cronline.Join {
	if predecessor == nil {
		return &cronline.Join{After: skipStartedTicks(job, now, removed, now)}
	}

	last, next := predecessor.progress()
	if predecessor.isSameLine(job) {
		// The crontab has been without the line. If that was only for a moment, a holder has stopped
		// in the middle of a change of id, which must not cost a tick.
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

// joinAfter returns the join of a job that takes the ticks after last, and inherits from r.
func (r removedJob) joinAfter(last time.Time) *cronline.Join {
	join := &cronline.Join{After: last, Former: r.Checkpoint, Key: cronline.KeyOf(r.ID, r.Checkpoint)}

	run, _ := r.status.LastRun() // it is saved before the failure is updated
	f := r.Failure
	hasFailedRuns := f != nil && f.InRow > 0 && !f.Tick.IsZero()
	if hasFailedRuns && run.Outcome != cron.Succeeded && !run.Acknowledged {
		evidence := hooks.Evidence{ExitCode: f.ExitCode, Output: f.Output}
		end := hooks.RunEnd{Tick: f.Tick, Time: f.Time, Node: f.Node, Error: f.Error, Evidence: evidence}
		join.Failing = &hooks.FailedRuns{Last: end, InRow: f.InRow, Since: f.Since}
	}
	return join
}

// skipStartedTicks raises floor past the ticks that a removed job has started. The predecessor of a job is only
// a guess, so any removed job may have been the same line, and its tick would run twice.
func skipStartedTicks(job Job, floor time.Time, removed []removedJob, now time.Time) time.Time {
	for _, r := range removed {
		// This tick is later than now if the clock of this node is a little behind.
		tick := r.lastStarted()
		if tick.After(floor) && !r.status.IsAhead(now) && job.schedule.Next(tick.Add(-time.Nanosecond)).Equal(tick) {
			floor = tick
		}
	}
	return floor
}

// lastStarted returns the latest tick that the job may have started.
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
	if latest.IsZero() { // triggers may have displaced it
		latest, _ = r.progress()
	}
	return latest
}

// progress returns the time up to which the job has dealt with its ticks, and its first tick after
// that, which is zero if it was paused.
func (r removedJob) progress() (last, next time.Time) {
	s := r.status
	run := s.Running
	hasUnstartedTick := run != nil && run.Attempts == 0 && !run.Manual
	if hasUnstartedTick && !s.Paused {
		return run.Tick.Add(-time.Nanosecond), run.Tick
	}
	return s.Last, s.Next
}
