package problems

import (
	"fmt"
	"time"

	"highlander/cron"
)

// A job keeps skipping ticks if skippingRuns of its runs have each made it skip one. The runs that count
// are those that are going, and the last recentRuns that have ended.
const (
	skippingRuns = 2
	recentRuns   = 4
)

// repeatedSkips returns the problem of a job whose runs keep outlasting the next tick.
func repeatedSkips(job cron.Status) (_ Problem, found bool) {
	runs := runsThatSkippedTicks(job)
	if job.Paused || len(runs) < skippingRuns {
		return Problem{}, false
	}

	last, length := runs[0], "is still going"
	if last.Outcome != "" {
		length = fmt.Sprint("took ", last.Duration.Round(time.Second/10))
	}
	remedy := "use --overlap, a --timeout or a longer interval"
	if len(job.Earlier) > 0 { // its runs overlap already
		remedy = "use a --timeout or a longer interval"
	}
	detail := fmt.Sprintf("last for the run of %s on %s, which %s; %s", Time(last.Tick), Host(last.Node), length, remedy)
	return Problem{Kind: SkipsTicks, Detail: detail, cause: "their runs outlast the next tick; " + remedy}, true
}

// runsThatSkippedTicks returns the recent runs for which a tick was skipped, the latest first. A run
// is recorded when it ends, so in the results it precedes the ticks that were skipped for it.
func runsThatSkippedTicks(job cron.Status) (runs []cron.Result) {
	run, isCandidate := oldestActiveRun(job)
	ended := 0
	for _, r := range job.Results {
		switch {
		case r.Attempts > 0:
			ended++
			run, isCandidate = r, ended <= recentRuns
		case r.Outcome == cron.Skipped && !r.Manual && isCandidate:
			runs, isCandidate = append(runs, run), false
		}
	}
	return runs
}
