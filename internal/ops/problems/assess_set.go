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

// A set of package jobset may have thousands of jobs. So what its jobs have in common is one problem of the set: its
// lease, its standby, its pause, its list and its queue. A job has only the problems of its own runs.

// SetSummary counts the jobs of a set. A job may be in several of the counts.
type SetSummary struct {
	Jobs    int `json:"jobs"`
	Running int `json:"running"`
	Queued  int `json:"queued"`
	Paused  int `json:"paused"`
	Failing int `json:"failing"` // they have a failure that a reset would acknowledge
}

// String returns a text such as "10,000 jobs, 8 running, 9,992 queued".
func (s SetSummary) String() string {
	parts := []string{countJobs(s.Jobs)}
	add := func(n int, state string) {
		if n > 0 {
			parts = append(parts, groupDigits(n)+" "+state)
		}
	}
	add(s.Running, "running")
	add(s.Queued, "queued")
	add(s.Paused, "paused")
	add(s.Failing, "failing")
	return strings.Join(parts, ", ")
}

// Set returns the summary of an id, if it is a set.
func (a Assessment) Set(id string) (_ SetSummary, isSet bool) {
	if s := a.sets[id]; s != nil {
		return s.SetSummary, true
	}
	return SetSummary{}, false
}

// SetOf returns the set that has the job with this id, or "".
func (a Assessment) SetOf(id string) string { return a.setByJob[id] }

// SetEvents returns the [JobChanges] of the jobs of all sets. Their changes of holder are no events, because they
// follow from the set's, or from its list.
func (a Assessment) SetEvents() []Change { return a.setEvents }

// setState is what the jobs of a set add up to.
type setState struct {
	SetSummary
	id highlander.IDStatus

	waitingSince time.Time     // the longest wait in the queue began then; zero if no run waits
	newestRun    blockingRun   // the run in progress that started last
	usualRun     time.Duration // the longest recent successful run of any job
}

// addSets decodes each job of a set, and returns the most urgent problem in each job's checkpoint. Decoding takes most
// of the time of an assessment, so no other rule repeats it for a healthy job.
func (a *Assessment) addSets(now time.Time) map[string]jobFacts {
	a.sets, a.setByJob = map[string]*setState{}, map[string]string{}
	for _, id := range a.IDs {
		if cronline.IsSet(id.Checkpoint) {
			a.sets[id.ID] = &setState{id: id}
		}
	}
	if len(a.sets) == 0 {
		return nil
	}

	facts := make(map[string]jobFacts, len(a.IDs))
	for _, id := range a.IDs {
		job, _ := cron.DecodeStatus(id.Checkpoint) // after an error, it is in no set
		if set := a.sets[job.Crontab]; set != nil {
			a.setByJob[id.ID] = job.Crontab
			a.setEvents = append(a.setEvents, JobChanges(id.ID, job, id.Failure)...)
			set.count(id, job)
			facts[id.ID] = jobFacts{problem: problemOfRuns(id, job, now), next: job.Next}
		}
	}
	a.setEvents = oncePerCrontab(a.setEvents)
	return facts
}

// jobFacts is what the rules need from the checkpoint of a set's job.
type jobFacts struct {
	problem *Problem // or nil
	next    time.Time
}

func (s *setState) count(id highlander.IDStatus, job cron.Status) {
	s.Jobs++
	if job.Paused {
		s.Paused++
	}
	if job.IsFailing() {
		s.Failing++
	}
	usual, _ := longestSuccess(job)
	s.usualRun = max(s.usualRun, usual)
	if id.Holder.Node == "" {
		return
	}

	if run, isActive := oldestActiveRun(job); isActive {
		s.Running++
		if run.Started.After(s.newestRun.started) {
			s.newestRun = blockingRun{id: id.ID, started: run.Started}
		}
	}
	if since, _ := queuedSince(job); job.Queued {
		s.Queued++
		if s.waitingSince.IsZero() || since.Before(s.waitingSince) {
			s.waitingSince = since
		}
	}
}

// stalledQueue returns a warning if runs wait, and none has started for as long as makes a run slow. The length of a
// wait means nothing in a set, where thousands of runs may be due at once.
func (s *setState) stalledQueue(now time.Time) Problem {
	if s == nil || s.Queued == 0 {
		return Problem{}
	}
	since := latest(s.waitingSince, s.newestRun.started, s.id.Holder.Since)
	if !isSlow(now.Sub(since), s.usualRun) {
		return Problem{}
	}

	detail := fmt.Sprintf("no run has started, with %s queued", groupDigits(s.Queued))
	if s.Running == 0 {
		return Problem{Kind: LongQueued, Since: since, Detail: detail + "; see the log of " + Host(s.id.Holder.Node)}
	}
	detail += fmt.Sprintf(" behind %s running, such as %s; end a run with highlander cron stop, set a Job.Timeout, or raise Set.MaxRuns",
		groupDigits(s.Running), s.newestRun.id)
	return Problem{Kind: LongQueued, Since: since, Detail: detail}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// problemOfRuns returns the most urgent of the [JobProblems] of a set's job that is not the set's, or nil.
func problemOfRuns(id highlander.IDStatus, job cron.Status, now time.Time) *Problem {
	for _, p := range JobProblems(id, job, now) {
		switch {
		case p.Kind == LongQueued, p.Kind == Paused && job.PausedByCrontab:
		case p.Kind == Overdue && id.Holder.Node == "": // see missesJob
		case p.Kind == Overdue && now.Sub(id.Holder.Since) <= overdueAfter: // a take-over of many jobs takes a while
		case p.Kind == TickMissed && job.Queued:
			p.Detail += "; the next tick waits for other runs of its set; set a Job.Timeout, or raise Set.MaxRuns"
			return new(p)
		case p.Kind == SkipsTicks:
			return new(inTermsOfGo(p))
		default:
			return new(p)
		}
	}
	return nil
}

// problemOfJob returns the problem of a job of s, or the zero value. ofSet is the problem of s itself.
func (s *setState) problemOfJob(id highlander.IDStatus, job jobFacts, ofSet Problem, cluster clusterState, members []member, now time.Time) Problem {
	if id.Holder.Node == "" && !s.missesJob(id, job, ofSet, now) {
		// A job that an empty list holds back has not recovered from its failure.
		if p := job.problem; p != nil && ofSet.Kind == Stuck && (p.Kind == RunFailed || p.Kind == TickMissed) {
			return *p
		}
		return Problem{}
	}

	ofRuns := func(highlander.IDStatus, time.Time) (Problem, bool) {
		if job.problem == nil {
			return Problem{}, true
		}
		return *job.problem, true
	}
	p := cluster.explain(id, mostUrgent(
		folderProblem(id, members),
		problemWith(ofRuns, id, now),
		runLeftBehind(id, s.id, now),
		interruptionProblem(id, members, now),
	))
	isOfLease := slices.Contains([]Kind{HolderSilent, Interrupted, HeldTwice}, p.Kind)
	if p.Kind == NoStandby || isOfLease && p.Kind == ofSet.Kind {
		return Problem{}
	}
	return p
}

// missesJob reports whether it is a problem that a job of s has no holder. A set stores no list, so the job may be
// held back by an empty list, which is the set's error, or be unlisted and about to be retired, or be about to follow the set. It is a
// problem once a set without an error has left the job's tick overdue, or if the job's lease has ended in a failure.
func (s *setState) missesJob(id highlander.IDStatus, job jobFacts, ofSet Problem, now time.Time) bool {
	if s.id.Holder.Node == "" {
		return false
	}
	since := latest(job.next, s.id.Holder.Since)
	if len(id.History) > 0 {
		since = latest(since, id.History[0].Time)
	}
	isOverdue := !job.next.IsZero() && now.Sub(since) > overdueAfter
	return endedInFailure(id) || isOverdue && ofSet.Severity != Error
}
