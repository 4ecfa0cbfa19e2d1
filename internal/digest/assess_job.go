package digest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/child"
)

const (
	// A run hangs once it has outlasted so many further ticks, or one of them for so long.
	hangsAfterTicks = 3
	hangsAfter      = time.Hour

	// overdueAfter is how late a holder may deal with a tick. It allows for clocks that differ.
	overdueAfter = time.Minute
)

// jobProblem returns the most urgent problem of an id that has a holder, if it is a scheduled job.
func jobProblem(id highlander.IDStatus, now time.Time) (_ Problem, isJob bool) {
	job, err := cron.DecodeStatus(id.Checkpoint)
	switch {
	case errors.Is(err, cron.ErrNotJob):
		return Problem{}, false
	case err != nil:
		return Problem{Kind: Stuck, Detail: err.Error()}, true
	}
	return scheduleProblem(id, job, now), true
}

func scheduleProblem(id highlander.IDStatus, job cron.Status, now time.Time) Problem {
	run := decisiveRun(job)
	pile, pilesUp := pileUp(job, now)

	switch skipped := skippedTicks(job); {
	case job.IsAhead(now.Add(overdueAfter)):
		return Problem{Kind: ClockAhead, Detail: "its last tick is in the future; correct the clocks, then use highlander cron reset"}
	case !job.Next.IsZero() && now.Sub(job.Next) > overdueAfter && job.Running == nil:
		return Problem{Kind: Overdue, Since: job.Next, Detail: Host(id.Holder.Node) + " holds it, and has not started that tick"}
	case pilesUp:
		return pile
	case isHang(skipped, now.Sub(job.Due())):
		detail := fmt.Sprintf("on %s; ticks skipped for it: %d", Host(job.Running.Node), skipped)
		return Problem{Kind: RunHangs, Since: job.Running.Tick, Detail: detail, cause: "their ticks are skipped"}
	case HasFailed(run) && (!job.Paused || run.Error != child.ErrStopped.Error()):
		return failedRun(id, run, job.Paused)
	case job.Running != nil && job.Running.Outcome.IsFailure() && job.Running.Attempts > 0:
		attempt := job.Running
		detail := fmt.Sprintf("on %s, and will be tried again: %s", Host(attempt.Node), attempt.Error)
		return Problem{Kind: Unsteady, Since: endOf(*attempt), isEvent: true, Detail: detail}
	case job.Paused:
		return Problem{Kind: Paused, Detail: "no tick runs until highlander cron resume"}
	case job.Running == nil && len(job.Results) > 0 && job.Results[0].Outcome == cron.Missed && !job.Results[0].Manual:
		missed := job.Results[0]
		return Problem{Kind: TickMissed, Since: missed.Tick, isEvent: missed.Ticks == 1, Detail: "no node could start it in time"}
	}
	return Problem{}
}

// isHang reports whether a run hangs that has outlasted so many ticks, the first one for so long.
func isHang(ticks int64, sinceFirst time.Duration) bool {
	return ticks >= hangsAfterTicks || ticks > 0 && sinceFirst > hangsAfter
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }

// skippedTicks returns how many ticks of the schedule were skipped for the run that is going.
func skippedTicks(job cron.Status) (skipped int64) {
	if job.Running == nil || job.Running.Outcome != "" || job.Paused {
		return 0
	}
	for _, r := range job.Results {
		if r.Outcome != cron.Skipped || !r.Tick.After(job.Running.Tick) {
			break
		}
		if !r.Manual {
			skipped += r.Ticks
		}
	}
	return skipped
}

// HasFailed reports whether a run may have left work undone.
func HasFailed(run cron.Result) bool {
	return run.Outcome.IsFailure() || run.Background == cron.BackgroundStopped
}

// failedRun describes the last run of a job.
func failedRun(id highlander.IDStatus, run cron.Result, paused bool) Problem {
	p := Problem{Kind: RunFailed, Since: endOf(run), isEvent: true, Detail: "on " + Host(run.Node)}
	if wasDisconnected(id, run) {
		p.Detail += ", which " + predicate(highlander.ReasonDisconnected)
	}
	if paused {
		p.Detail += " (paused now)"
	}

	last := id.Failure
	if last == nil || !last.Tick.Equal(run.Tick) {
		if run.Outcome == cron.Succeeded {
			p.Detail += " (its background processes were stopped)"
			return p
		}
		if run.Outcome != cron.Failed {
			p.Detail += fmt.Sprintf(" (%s)", run.Outcome)
		}
		if run.Error == "" {
			return p
		}
		return withError(p, &highlander.Failure{Error: run.Error})
	}

	if last.InRow > 1 {
		p.Since, p.isEvent = last.Since, false
		p.Detail = fmt.Sprintf("%d runs in a row, the last %s", last.InRow, p.Detail)
	}
	return withError(p, last)
}

// wasDisconnected reports whether a run was cut short because its node could not reach the server.
func wasDisconnected(id highlander.IDStatus, run cron.Result) bool {
	const margin = 10 * time.Second // the holder first tries to save the result
	return run.Outcome == cron.Interrupted && slices.ContainsFunc(id.History, func(end highlander.LeaseEnd) bool {
		return end.Reason == highlander.ReasonDisconnected && Host(end.Node) == Host(run.Node) &&
			end.Time.After(run.Started) && end.Time.Before(endOf(run).Add(margin))
	})
}
