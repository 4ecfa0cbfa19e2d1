package jobset

import (
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/child"
)

// An edited line is a job with a new id, which knows nothing of the old one's ticks. So a job that
// joins a version goes on from the saved states of the jobs that have left it. That needs no
// agreement between clocks, and no last word from a holder that has died.

// removedJob is a job of the crontab that the active version lacks.
type removedJob struct {
	highlander.IDStatus
	status cron.Status
	origin child.Origin
	recent bool // the version before this one had it
}

// removedJobs returns the jobs of a crontab in a report, except those that are kept. Other ids may
// begin with its name, too.
func removedJobs(report highlander.Report, name string, kept map[string]bool, before roster) []removedJob {
	var removed []removedJob
	for _, id := range report.IDs {
		if kept[id.ID] {
			continue
		}
		if status, err := cron.DecodeStatus(id.Checkpoint); err == nil && status.Crontab == name {
			removed = append(removed, removedJob{IDStatus: id, status: status, origin: child.OriginOf(id.Checkpoint), recent: before.has(id.ID)})
		}
	}
	return removed
}

// joinOf returns where a job goes on that joins the crontab with a name.
func joinOf(job Job, name string, removed []removedJob, now time.Time) *child.Join {
	join := &child.Join{After: floorOf(job, removed, now)}
	origin := job.origin(name)
	if i := slices.IndexFunc(removed, func(r removedJob) bool { return r.recent && r.origin == origin }); i >= 0 {
		join.Former = removed[i].Checkpoint
	}
	return join
}

// floorOf returns the time after which a job that joins at now takes its ticks.
//
// If its next tick is that of a job which has just been removed, it may be an edit of that job, and
// goes on where that has stopped. Otherwise it does not catch up. Since nothing says which line has
// become which, it never takes a tick that any removed job has started.
func floorOf(job Job, removed []removedJob, now time.Time) time.Time {
	schedule, err := cron.Parse(job.Schedule, job.Zone)
	if err != nil { // its Serve reports that
		return now
	}

	floor := now
	for _, r := range removed {
		if last, next := r.progress(); r.recent && !next.IsZero() && last.Before(floor) && schedule.Next(last).Equal(next) {
			floor = last
		}
	}
	for _, r := range removed {
		// This tick is later than now if the clock of this node is a little behind.
		tick := r.lastStarted()
		if tick.After(floor) && !r.status.IsAhead(now) && schedule.Next(tick.Add(-time.Nanosecond)).Equal(tick) {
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
	if run := s.Running; run != nil && run.Attempts == 0 && !run.Manual && !s.Paused { // saved, but never started
		return run.Tick.Add(-time.Nanosecond), run.Tick
	}
	return s.Last, s.Next
}
