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
	jobFailedAgain          // the previous run had failed too
	jobRecovered
	jobStopped     // an operator stopped a run
	jobSkipped     // ticks were skipped, as a run was still going; Details.Cause is "a tick" or "ticks"
	jobMissed      // no run could start in time; Details.Cause is "a tick" or "ticks"
	jobPausedTicks // ticks fell into a pause that has ended
	jobAcknowledged
	jobPaused
	jobResumed
	crontabPaused // Change.ID is the name of the crontab
	crontabResumed
)

// JobChanges returns the events in a job's saved status: failed runs, ticks that did not run, and the latest
// recovery, stop, reset, pause and resume, including a pause or resume of its crontab. Consecutive failed runs become
// one change, as do all skipped ticks and all missed ticks, so that a frequent job does not crowd out other events.
func JobChanges(id string, job cron.Status, lastFailure *highlander.Failure) []Change {
	id = WithLine(id, cronline.Source{File: job.File, Line: job.Line})
	var changes []Change
	add := func(subject string, at time.Time, details Details) {
		if !at.IsZero() {
			changes = append(changes, Change{ID: subject, Time: at, Details: details})
		}
	}

	var stopped time.Time
	inSeries := false
	for _, run := range job.Results { // the newest first
		switch {
		case run.Attempts == 0:
		case cronline.MeansStopped(run.Error): // a run that an operator stopped is neither a failure nor a success
			stopped = cmp.Or(stopped, endOf(run))
		case !run.Outcome.IsFailure():
			inSeries = false
		case inSeries:
			changes[len(changes)-1].job = jobFailedAgain
		default:
			inSeries = true
			add(id, endOf(run), Details{job: jobFailed, From: run.Node, Cause: run.Error})
		}
	}
	// Add a failed run that is too old to be in job.Results. The last failure can also be a missed tick.
	isItsMiss := func(r cron.Result) bool { return r.Outcome == cron.Missed && r.Tick.Equal(lastFailure.Tick) }
	if f := lastFailure; len(changes) == 0 && f != nil && !f.Tick.IsZero() && !slices.ContainsFunc(job.Results, isItsMiss) {
		add(id, f.Time, Details{job: jobFailed, From: f.Node, Cause: f.Error})
	}
	if len(changes) > 0 { // a result that arrived late may have taken back the failure
		add(id, job.RecoveredAt, Details{job: jobRecovered})
	}

	skippedAt, skipped := lostTicks(job, cron.Skipped)
	add(id, skippedAt, Details{job: jobSkipped, Cause: skipped})
	missedAt, missed := lostTicks(job, cron.Missed)
	add(id, missedAt, Details{job: jobMissed, Cause: missed})
	add(id, job.PausedTicks.Last, Details{job: jobPausedTicks})

	add(id, stopped, Details{job: jobStopped})
	add(id, job.AcknowledgedAt, Details{job: jobAcknowledged})
	add(id, job.PausedAt, Details{job: jobPaused})
	add(id, job.ResumedAt, Details{job: jobResumed})
	add(job.Crontab, job.CrontabPausedAt, Details{job: crontabPaused})
	add(job.Crontab, job.CrontabResumedAt, Details{job: crontabResumed})
	return changes
}

// lostTicks returns when the latest series of skipped or missed ticks began, depending on outcome, or the zero
// time. text is "a tick" or "ticks". It omits the number so that jobs affected by the same outage have equal
// texts and can be merged into one line.
func lostTicks(job cron.Status, outcome cron.Outcome) (latest time.Time, text string) {
	var count int64
	for _, r := range job.Results {
		if r.Outcome == outcome && !r.Manual {
			latest, count = cmp.Or(latest, r.Tick), count+r.Ticks
		}
	}
	if count == 1 {
		return latest, "a tick"
	}
	return latest, "ticks"
}

// describeJobEvent returns the text of a change that [JobChanges] has returned.
func (s Details) describeJobEvent(subject string) string {
	switch s.job {
	case jobRecovered:
		return subject + " recovered: a run succeeded"
	case jobStopped:
		return "an operator stopped a run of " + subject
	case jobSkipped:
		return fmt.Sprintf("%s skipped %s: an earlier run was still going", subject, s.Cause)
	case jobMissed:
		return fmt.Sprintf("%s missed %s: no run could start in time", subject, s.Cause)
	case jobPausedTicks:
		return subject + " did not run: its tick fell into a pause"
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

// WithJobChanges merges items with the results of [JobChanges], and returns the latest maxNews lines.
func WithJobChanges(items []Item, changes []Change) []Item {
	var news News
	news.Add(oncePerCrontab(changes))
	return latestItems(append(news.Items(), items...))
}

// oncePerCrontab keeps only the latest pause and the latest resume of each crontab, because every job of the
// crontab reports the same event. Other changes are all kept.
func oncePerCrontab(changes []Change) []Change {
	type event struct {
		crontab string
		kind    jobEvent
	}
	var kept []Change
	places := map[event]int{} // the index of each event in kept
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
