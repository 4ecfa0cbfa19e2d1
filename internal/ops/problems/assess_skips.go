package problems

import (
	"fmt"
	"time"

	"highlander/cron"
)

// A job gets the warning "keeps skipping ticks" if at least skippingRuns of its runs each lasted so long that a
// tick was skipped. Only the current run and the last recentRuns completed runs are considered, and only
// the ticks since the job was last edited, because the edit may have been the remedy.
//
// While the runs of a job overlap, any skipped tick in its results is enough. Such a job skips a tick only at
// its limit of concurrent runs, so all of those runs have outlasted the tick.
const (
	skippingRuns = 2
	recentRuns   = 4
)

// repeatedSkips returns the problem of a job whose runs keep outlasting the next tick.
func repeatedSkips(job cron.Status) (_ Problem, found bool) {
	runs := runsThatSkippedTicks(job)
	isRepeated := len(runs) >= skippingRuns || len(runs) > 0 && hasOverlappingRuns(job)
	if job.Paused || !isRepeated {
		return Problem{}, false
	}

	last, length := runs[0], "is still going"
	if last.Outcome != "" {
		length = fmt.Sprint("took ", last.Duration.Round(time.Second/10))
	}
	remedy := "use --overlap, a --timeout or a longer interval"
	if hasOverlappingRuns(job) { // the job already has --overlap, so do not suggest it
		remedy = "use a --timeout or a longer interval"
	}
	detail := fmt.Sprintf("last for the run of %s on %s, which %s; %s", Time(last.Tick), Host(last.Node), length, remedy)
	return Problem{Kind: SkipsTicks, Detail: detail, cause: "their runs outlast the next tick; " + remedy}, true
}

func hasOverlappingRuns(job cron.Status) bool { return len(job.Earlier) > 0 }

// runsThatSkippedTicks returns the recent runs that caused a tick to be skipped, the latest first. job.Results
// is sorted newest first, and a run is recorded when it ends, so each run is listed before the ticks that were
// skipped while it ran.
func runsThatSkippedTicks(job cron.Status) (runs []cron.Result) {
	run, isCandidate := oldestActiveRun(job)
	if !isCandidate && job.Running != nil { // a run that waits for a retry is not among the results yet
		run, isCandidate = *job.Running, job.Running.Attempts > 0
	}
	ended := 0
	for _, r := range job.Results {
		switch {
		case r.Attempts > 0:
			ended++
			run, isCandidate = r, ended <= recentRuns || hasOverlappingRuns(job)
		case r.Outcome == cron.Skipped && !r.Manual && isCandidate && r.Tick.After(job.EditedAt):
			runs, isCandidate = append(runs, run), false
		}
	}
	return runs
}
