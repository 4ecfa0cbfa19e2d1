package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// jobEvent is what has happened to a scheduled job, other than a change of its holder.
type jobEvent int

const (
	jobFailed      jobEvent = iota + 1
	jobFailedAgain          // as in its run before
	jobStopped              // a run, by an operator
	jobAcknowledged
	jobPaused
	jobResumed
	crontabPaused // the ID of the change is the name of the crontab
	crontabResumed
)

// JobChanges returns the failed runs of a job, its last stop, reset and pause, and the last pause of its crontab,
// as far as the cluster remembers them. Runs that have failed in a row are one change, so that a frequent
// job does not fill the news.
func JobChanges(id string, job cron.Status, lastFailure *highlander.Failure) []Change {
	id = withLine(id, job.Line)
	var changes []Change
	add := func(subject string, at time.Time, story Story) {
		if !at.IsZero() {
			changes = append(changes, Change{ID: subject, Time: at, Story: story})
		}
	}

	var stopped time.Time
	inSeries := false
	for _, run := range job.Results { // the newest first
		switch {
		case run.Attempts == 0:
		case cronline.MeansStopped(run.Error): // neither a failure nor a success
			stopped = cmp.Or(stopped, endOf(run))
		case !run.Outcome.IsFailure():
			inSeries = false
		case inSeries:
			changes[len(changes)-1].job = jobFailedAgain
		default:
			inSeries = true
			add(id, endOf(run), Story{job: jobFailed, From: run.Node, Cause: cmp.Or(run.Error, string(run.Outcome))})
		}
	}
	if f := lastFailure; len(changes) == 0 && f != nil && !f.Tick.IsZero() { // it has left the results
		add(id, f.Time, Story{job: jobFailed, From: f.Node, Cause: f.Error})
	}

	add(id, stopped, Story{job: jobStopped})
	add(id, job.AcknowledgedAt, Story{job: jobAcknowledged})
	add(id, job.PausedAt, Story{job: jobPaused})
	add(id, job.ResumedAt, Story{job: jobResumed})
	add(job.Crontab, job.CrontabPausedAt, Story{job: crontabPaused})
	add(job.Crontab, job.CrontabResumedAt, Story{job: crontabResumed})
	return changes
}

// describeJobEvent returns the text of a change that [JobChanges] has returned.
func (s Story) describeJobEvent(subject string) string {
	switch s.job {
	case jobStopped:
		return "an operator stopped a run of " + subject
	case jobAcknowledged:
		return "an operator acknowledged the failure of " + subject
	case jobPaused, crontabPaused:
		return "an operator paused " + subject
	case jobResumed, crontabResumed:
		return "an operator resumed " + subject
	case jobFailedAgain:
		return fmt.Sprintf("%s failed repeatedly, last on %s: %s", subject, s.From, s.Cause)
	}
	return fmt.Sprintf("%s failed on %s: %s", subject, s.From, s.Cause)
}

// WithJobChanges returns the latest of some items and of the changes that [JobChanges] has returned.
func WithJobChanges(items []Item, changes []Change) []Item {
	var news News
	news.Add(oncePerCrontab(changes))
	return latestItems(append(news.Items(), items...))
}

// oncePerCrontab keeps only the latest pause and the latest resume of a crontab, which all its jobs report.
func oncePerCrontab(changes []Change) []Change {
	type event struct {
		crontab string
		kind    jobEvent
	}
	var kept []Change
	places := map[event]int{} // in kept
	for _, c := range changes {
		e := event{c.ID, c.job}
		switch i, found := places[e]; {
		case c.job != crontabPaused && c.job != crontabResumed:
			kept = append(kept, c)
		case !found:
			places[e] = len(kept)
			kept = append(kept, c)
		case c.Time.After(kept[i].Time):
			kept[i] = c
		}
	}
	return kept
}

func latestItems(items []Item) []Item {
	slices.SortStableFunc(items, func(a, b Item) int { return b.Time.Compare(a.Time) })
	return items[:min(len(items), maxNews)]
}
