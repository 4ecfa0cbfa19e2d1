package digest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/cronline"
)

// jobEvent is what has happened to a scheduled job, other than a change of its holder.
type jobEvent int

const (
	jobFailed      jobEvent = iota + 1
	jobFailedAgain          // as in its run before
	jobPaused
	jobResumed
)

// JobChanges returns the failed runs and the last pause of a job, as far as the cluster remembers them.
// Runs that have failed in a row are one change, so that a frequent job does not fill the news.
func JobChanges(id string, job cron.Status, lastFailure *highlander.Failure) []Change {
	if job.Line > 0 {
		id = fmt.Sprintf("%s (line %d)", id, job.Line)
	}
	var changes []Change
	add := func(at time.Time, story Story) {
		if !at.IsZero() {
			changes = append(changes, Change{ID: id, Time: at, Story: story})
		}
	}

	inSeries := false
	for _, run := range job.Results { // the newest first
		switch {
		case run.Attempts == 0 || cronline.MeansStopped(run.Error): // neither a failure nor a success
		case !run.Outcome.IsFailure():
			inSeries = false
		case inSeries:
			changes[len(changes)-1].job = jobFailedAgain
		default:
			inSeries = true
			add(endOf(run), Story{job: jobFailed, From: run.Node, Cause: cmp.Or(run.Error, string(run.Outcome))})
		}
	}
	if f := lastFailure; len(changes) == 0 && f != nil && !f.Tick.IsZero() { // it has left the results
		add(f.Time, Story{job: jobFailed, From: f.Node, Cause: f.Error})
	}

	add(job.PausedAt, Story{job: jobPaused})
	add(job.ResumedAt, Story{job: jobResumed})
	return changes
}

// describeJobEvent returns the text of a change that [JobChanges] has returned.
func (s Story) describeJobEvent(subject string) string {
	switch s.job {
	case jobPaused:
		return "an operator paused " + subject
	case jobResumed:
		return "an operator resumed " + subject
	case jobFailedAgain:
		return fmt.Sprintf("%s failed repeatedly, last on %s: %s", subject, s.From, s.Cause)
	}
	return fmt.Sprintf("%s failed on %s: %s", subject, s.From, s.Cause)
}

// WithJobChanges returns the latest of some items and of the changes that [JobChanges] has returned.
func WithJobChanges(items []Item, changes []Change) []Item {
	var news News
	news.Add(changes)
	return latestItems(append(news.Items(), items...))
}

func latestItems(items []Item) []Item {
	slices.SortStableFunc(items, func(a, b Item) int { return b.Time.Compare(a.Time) })
	return items[:min(len(items), maxNews)]
}
