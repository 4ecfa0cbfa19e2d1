package digest

import (
	"fmt"
	"slices"
	"time"

	"highlander/cron"
)

// This file has the rules for a job whose runs overlap: see [cron.Job.Overlap].

// decisiveRun returns the run that says whether a job works, or the zero value. That is the one that
// ended last, unless the latest tick failed while it was going.
func decisiveRun(job cron.Status) cron.Result {
	last, _ := job.LastRun()
	latest := last
	for _, r := range job.Results {
		if r.Attempts > 0 && r.Tick.After(latest.Tick) && r.Tick.Before(endOf(last)) {
			latest = r
		}
	}

	if hasFailed(latest) {
		return latest
	}
	return last
}

// pileUp returns the problem of a job whose runs start and no longer end. Such a job skips no tick
// until it reaches its limit. Its runs may be meant to last for many ticks, so the oldest must also
// have taken twice as long as any that is known to have succeeded.
func pileUp(job cron.Status, now time.Time) (_ Problem, found bool) {
	var lastEnd time.Time
	var longest time.Duration
	hasSucceeded := false
	for _, r := range job.Results {
		if r.Attempts > 0 && endOf(r).After(lastEnd) {
			lastEnd = endOf(r)
		}
		if r.Outcome == cron.Succeeded {
			longest, hasSucceeded = max(longest, r.Duration), true
		}
	}
	if job.Running == nil || job.Paused || !hasSucceeded {
		return Problem{}, false
	}

	piled := slices.DeleteFunc(append([]cron.Result{*job.Running}, job.Earlier...), func(r cron.Result) bool {
		return r.Outcome != "" || r.Manual || r.Started.Before(lastEnd)
	})
	if len(piled) < 2 {
		return Problem{}, false
	}

	oldest, second := piled[len(piled)-1], piled[len(piled)-2]
	if !isHang(int64(len(piled)-1), now.Sub(second.Tick)) || now.Sub(oldest.Started) <= 2*longest {
		return Problem{}, false
	}
	detail := fmt.Sprintf("on %s; no run has ended since, and %d are going", Host(oldest.Node), len(job.Earlier)+1)
	return Problem{Kind: RunHangs, Since: oldest.Tick, Detail: detail, cause: "their runs no longer end"}, true
}
