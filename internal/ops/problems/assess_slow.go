package problems

import (
	"fmt"
	"time"

	"highlander/cron"
)

// A run is slow once it has taken slowFactor times as long as the longest recent success, and at
// least minSlowRun. A job without a recent success has no usual duration.
const (
	slowFactor = 5
	minSlowRun = 5 * time.Minute
)

// slowRun returns the problem of a job whose oldest run takes far longer than usual.
func slowRun(job cron.Status, now time.Time) (_ Problem, found bool) {
	run, isActive := oldestActiveRun(job)
	usual, successes := longestSuccess(job)
	_, isMeantToEnd := job.LastRun() // a run of @reboot is not
	if !isActive || !isMeantToEnd || successes == 0 {
		return Problem{}, false
	}
	if took := now.Sub(run.Started); took <= minSlowRun || took/slowFactor <= usual {
		return Problem{}, false
	}

	detail := fmt.Sprintf("on %s; it usually takes up to %v", Host(run.Node), max(usual.Round(time.Second), time.Second))
	return Problem{Kind: RunSlow, Since: run.Started, Detail: detail, cause: "their runs take far longer than usual"}, true
}

// oldestActiveRun returns the run whose attempt has been going for longest.
func oldestActiveRun(job cron.Status) (oldest cron.Result, found bool) {
	if job.Running == nil {
		return cron.Result{}, false
	}
	for _, run := range append([]cron.Result{*job.Running}, job.Earlier...) {
		isActive := run.Outcome == "" && run.Attempts > 0
		if isActive && (!found || run.Started.Before(oldest.Started)) {
			oldest, found = run, true
		}
	}
	return oldest, found
}

// longestSuccess returns how many of the recent runs have succeeded, and the longest of their durations.
func longestSuccess(job cron.Status) (longest time.Duration, successes int) {
	for _, r := range job.Results {
		if r.Outcome == cron.Succeeded {
			longest = max(longest, r.Duration)
			successes++
		}
	}
	return longest, successes
}
