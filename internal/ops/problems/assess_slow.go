package problems

import (
	"fmt"
	"time"

	"highlander/cron"
)

// A run is slow once it has taken longer than both minSlowRun and slowFactor times the longest recent
// successful run. A job without a recent success is never slow, because there is nothing to compare with.
const (
	slowFactor = 5
	minSlowRun = 5 * time.Minute
)

// slowRun returns the problem of a job whose oldest run takes far longer than usual.
func slowRun(job cron.Status, now time.Time) (_ Problem, found bool) {
	run, isActive := oldestActiveRun(job)
	usual, successes := longestSuccess(job)
	_, isMeantToEnd := job.LastRun() // false during a run of @reboot, which may last indefinitely
	if !isActive || !isMeantToEnd || successes == 0 {
		return Problem{}, false
	}
	if !isSlow(now.Sub(run.Started), usual) {
		return Problem{}, false
	}

	detail := fmt.Sprintf("on %s; it usually takes up to %v", Host(run.Node), max(usual.Round(time.Second), time.Second))
	return Problem{Kind: RunSlow, Since: run.Started, Detail: detail, cause: "their runs take far longer than usual"}, true
}

func isSlow(took, usual time.Duration) bool { return took > minSlowRun && took/slowFactor > usual }

// oldestActiveRun returns the run whose current attempt started first, among the runs that are executing now.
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

// longestSuccess returns the longest duration among the job's recent successful runs, and their number.
func longestSuccess(job cron.Status) (longest time.Duration, successes int) {
	for _, r := range job.Results {
		if r.Outcome == cron.Succeeded {
			longest = max(longest, r.Duration)
			successes++
		}
	}
	return longest, successes
}
