package problems

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

const (
	// A run counts as hanging once hangsAfterTicks later ticks have come due while it runs, or once the first
	// of those ticks is more than hangsAfter in the past.
	hangsAfterTicks = 3
	hangsAfter      = time.Hour

	// stopAllowance is how long a run may take to stop after its time-out, before it can count as hanging.
	// Without it, a run that times out would first be reported as hanging, and then not as timed out.
	stopAllowance = time.Minute

	// overdueAfter is how long after a tick the holder must have handled it, or else the job is overdue. It
	// also allows for differences between clocks.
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
	if problems := JobProblems(id, job, now); len(problems) > 0 {
		return problems[0], true
	}
	return Problem{}, true
}

// JobProblems returns every problem in the saved status of a job, the most urgent first. [Assess] uses only the
// first, so the checks below must stay in order of urgency. The metrics need all of them, because the gauge for
// one problem must not drop to zero when a more urgent problem appears.
func JobProblems(id highlander.IDStatus, job cron.Status, now time.Time) []Problem {
	var problems []Problem
	add := func(p Problem) { problems = append(problems, p) }

	if job.IsAhead(now.Add(overdueAfter)) {
		add(Problem{Kind: ClockAhead, Detail: "its last tick is in the future; correct the clocks, then use highlander cron reset"})
	}
	isIdle := job.Running == nil && !job.Queued
	tickHasPassed := !job.Next.IsZero() && now.Sub(job.Next) > overdueAfter
	if isIdle && tickHasPassed {
		add(Problem{Kind: Overdue, Since: job.Next, Detail: Host(id.Holder.Node) + " holds it, and has not started that tick"})
	}
	if !job.PausedUntil.IsZero() && now.Sub(job.PausedUntil) > overdueAfter {
		add(Problem{Kind: Overdue, Since: job.PausedUntil, Detail: Host(id.Holder.Node) + " has not ended its pause; use highlander cron resume"})
	}
	oldest, _ := oldestActiveRun(job)
	if hang, found := hangingRun(job, now); found && !isWithinTimeout(oldest, now) {
		hang.Output = oldest.Output
		add(hang)
	}
	if run := decisiveRun(job); hasFailed(run) && !job.Paused {
		add(failedRun(id, run))
	}
	if missed, found := missedTicks(job); found && !job.Paused {
		detail := cmp.Or(missed.Error, "no node could start it in time")
		add(Problem{Kind: TickMissed, Since: missed.Tick, Tick: missed.Tick, isEvent: missed.Ticks == 1, Detail: detail})
	}
	if slow, found := slowRun(job, now); found {
		slow.Output = oldest.Output
		add(slow)
	}
	if wait, found := longWait(id, job, now); found {
		add(wait)
	}
	if skips, found := repeatedSkips(job); found {
		add(skips)
	}
	if attempt := job.Running; attempt != nil && attempt.Outcome.IsFailure() && attempt.Attempts > 0 {
		detail := fmt.Sprintf("on %s, and will be tried again: %s", Host(attempt.Node), attempt.Error)
		add(Problem{Kind: Unsteady, Since: endOf(*attempt), isEvent: true, Detail: detail, Output: attempt.Output})
	}
	if job.Paused {
		add(pausedJob(job))
	}
	return problems
}

// hangingRun returns the problem of a job whose runs do not end.
func hangingRun(job cron.Status, now time.Time) (_ Problem, found bool) {
	if pile, found := accumulatingRuns(job, now); found {
		return pile, true
	}

	skipped := skippedTicks(job)
	if !isHang(skipped, now.Sub(job.Due())) {
		return Problem{}, false
	}
	detail := fmt.Sprintf("on %s; ticks skipped for it: %d", Host(job.Running.Node), skipped)
	return Problem{Kind: RunHangs, Since: job.Running.Due(), Detail: detail, cause: "their ticks are skipped"}, true
}

// runLeftBehind returns the problem of a job whose run has stayed for too long on a host that its crontab has
// left after a failed eligibility check. A run with Overlap is stopped after its drain time, but a process on a
// lost mount may not die. It keeps its job's lease, so the later ticks wait and are not skipped.
// name is the status of the crontab's own id.
func runLeftBehind(id, name highlander.IDStatus, now time.Time) Problem {
	hasMoved := id.Holder.Node != "" && name.Holder.Since.After(id.Holder.Since)
	isDraining := false // after any other move, a long wait only means a long drain time
	for _, end := range slices.Backward(name.History) {
		if end.Node == id.Holder.Node && end.Time.After(id.Holder.Since) { // the first move since the job's lease began
			isDraining = end.Reason != highlander.ReasonIneligible
			break
		}
	}
	if !hasMoved || isDraining || cronline.IsPaused(name.Checkpoint) {
		return Problem{}
	}

	job, err := cron.DecodeStatus(id.Checkpoint)
	run, isGoing := oldestActiveRun(job)
	if err != nil || !isGoing || job.Next.IsZero() || now.Sub(job.Next) <= hangsAfter || isWithinTimeout(run, now) {
		return Problem{}
	}
	detail := fmt.Sprintf("on %s; later ticks wait for it", Host(run.Node))
	return Problem{Kind: RunHangs, Since: run.Due(), Detail: detail, Output: run.Output, cause: "their ticks wait"}
}

// isHang reports whether a run counts as hanging, given how many later ticks have come due while it runs, and
// the time since the first of those ticks.
func isHang(ticks int64, sinceFirst time.Duration) bool {
	return ticks >= hangsAfterTicks || ticks > 0 && sinceFirst > hangsAfter
}

// HasHung reports whether a finished run lasted long enough to count as hanging before it ended.
func HasHung(job cron.Status, run cron.Result) bool {
	var ticks int64
	first := endOf(run)
	for _, r := range job.Results { // the newest first
		if r.Tick.After(run.Due()) && r.Tick.Before(endOf(run)) {
			ticks, first = ticks+r.Ticks, r.Tick
		}
	}
	return isHang(ticks, endOf(run).Sub(first))
}

// isWithinTimeout reports whether a run has a time-out that can still be expected to end it. Such a run does not
// hang, however many ticks it outlasts, because the user has said how long it may take.
func isWithinTimeout(run cron.Result, now time.Time) bool {
	return run.Timeout > 0 && now.Sub(run.Started)-stopAllowance <= run.Timeout
}

func endOf(run cron.Result) time.Time { return run.Started.Add(run.Duration) }

// skippedTicks returns how many scheduled ticks were skipped because the current run was still executing.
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

// missedTicks returns the latest ticks of a job, if they were missed and no run has begun since. It ignores a
// missed manual run, ticks that an operator has acknowledged, and triggered runs for earlier ticks.
func missedTicks(job cron.Status) (_ cron.Result, found bool) {
	i := slices.IndexFunc(job.Results, func(r cron.Result) bool { return r.Triggered.IsZero() })
	if job.Running != nil || i < 0 {
		return cron.Result{}, false
	}
	latest := job.Results[i]
	hasRunSince := slices.ContainsFunc(job.Results[:i], func(r cron.Result) bool { return r.Attempts > 0 && !r.Tick.Before(latest.Tick) })
	return latest, latest.Outcome == cron.Missed && !latest.Manual && !latest.Acknowledged && !hasRunSince
}

// pausedJob returns the warning for a paused job. It mentions a failed last run, because that error is not
// shown separately while the job is paused.
func pausedJob(job cron.Status) Problem {
	p := Problem{Kind: Paused, Detail: "no tick runs until " + endOfPause(job.PausedUntil)}
	if run := decisiveRun(job); hasFailed(run) && !cronline.MeansStopped(run.Error) {
		p.Detail += "; its last run failed"
	}
	return p
}

// hasFailed reports whether a run failed or its background processes were stopped, and no operator has
// acknowledged that.
func hasFailed(run cron.Result) bool {
	return !run.Acknowledged && (run.Outcome.IsFailure() || run.Background == cron.BackgroundStopped)
}

// failedRun returns the problem of a job whose last run has failed.
func failedRun(id highlander.IDStatus, run cron.Result) Problem {
	p := Problem{Kind: RunFailed, Since: endOf(run), Tick: run.Tick, isEvent: true, Detail: "on " + Host(run.Node)}
	if i := indexOfDisconnection(id, run); i >= 0 {
		p.Detail += ", which " + reasonPhrase(id.History[i])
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
		return withError(p, &highlander.Failure{Error: run.Error, Output: run.Output})
	}

	if last.InRow > 1 {
		p.Since, p.isEvent = last.Since, false
		p.Detail = fmt.Sprintf("%d runs in a row, the last %s", last.InRow, p.Detail)
	}
	return withError(p, last)
}

// indexOfDisconnection returns the index in id.History of the server's outage that cut a run short, or -1.
func indexOfDisconnection(id highlander.IDStatus, run cron.Result) int {
	if run.Outcome != cron.Interrupted {
		return -1
	}
	return slices.IndexFunc(id.History, func(end highlander.LeaseEnd) bool {
		return end.Reason == highlander.ReasonDisconnected && Host(end.Node) == Host(run.Node) &&
			end.Time.After(run.Started) && end.Time.Before(endOf(run).Add(leaseEndDelay))
	})
}

// The remaining functions handle jobs whose runs may overlap: see [cron.Job.Overlap].

// decisiveRun returns the run whose outcome determines whether the job counts as failing, or the zero value.
// That is normally the run that ended last. If runs overlap and the run of the latest tick failed before an
// older run ended, it is that failed run, so that the older run's success does not hide the failure.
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

// accumulatingRuns returns a problem if a job with overlapping runs keeps starting runs and none of them ends.
// Skipped ticks do not reveal this, because the job skips none until it reaches its limit of concurrent runs.
// Such runs may be meant to last for many ticks, so the oldest run must also have taken more than twice as long
// as the longest recent successful run.
func accumulatingRuns(job cron.Status, now time.Time) (_ Problem, found bool) {
	var lastEnd time.Time
	for _, r := range job.Results {
		if r.Attempts > 0 && endOf(r).After(lastEnd) {
			lastEnd = endOf(r)
		}
	}
	longest, successes := longestSuccess(job)
	if job.Running == nil || job.Paused || successes == 0 {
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
	return Problem{Kind: RunHangs, Since: oldest.Due(), Detail: detail, cause: "their runs no longer end"}, true
}
