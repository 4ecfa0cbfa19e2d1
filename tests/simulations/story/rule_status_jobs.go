package story

import (
	"slices"
	"time"

	"highlander/cron"
	"highlander/internal/ops/problems"
)

func (c statusRule) checkJobStatus(job Job, s status) {
	runs := c.runsBefore(job.ID, s.at)
	if len(runs) == 0 || !c.isCalm(job.ID, Span{last(runs).From, s.at}) {
		return
	}

	r := last(runs)
	hasEnded := r.To < s.at-noticeTime
	wasPaused := c.wasAsked(Pause, job.ID, Span{0, s.at})
	saved, _ := cron.DecodeStatus(s.Checkpoint)
	isCleared := wasPaused && saved.Paused || c.wasAsked(Reset, job.ID, Span{r.To, s.at})
	nextTick := job.tickAfter(min(r.To, s.at))
	unacknowledged := max(nextTick, job.tickAfter(c.lastResetBefore(job.ID, s.at)))  // a reset acknowledges missed ticks too
	showsLaterTick := r.PastTick != 0 && s.problem.Tick.After(epoch.Add(r.PastTick)) // its success does not clear that tick
	switch {
	case hasEnded && r.isFailure() && c.isFinal(job, runs) && (!s.isError() && !isCleared || !c.showsFailureOf(s, r)):
		c.failf(job.ID, s.at, "its last run has failed, but status shows %q and %+v", s.problem.Text(), s.Failure)
	case s.problem.Kind == problems.RunFailed && saved.Paused:
		c.failf(job.ID, s.at, "it is paused, but status shows %q", s.problem.Text())
	case hasEnded && c.isFinal(job, runs) && c.wasReset(job.ID, Span{r.To + noticeTime, s.at - noticeTime}) && s.showsFailedRuns():
		c.failf(job.ID, s.at, "it was reset, but status shows %q and %+v", s.problem.Text(), s.Failure)
	case r.To > s.at && r.From < s.at-(hangsAfterTicks+1)*job.Every && !wasPaused && job.Timeout == 0 && s.problem.Kind != problems.RunHangs:
		c.failf(job.ID, s.at, "its run has hung since %s, but status shows %q", clock(r.From), s.problem.Text())
	case hasEnded && unacknowledged < s.at-overdueAfter-noticeTime && !wasPaused && !s.isError():
		c.failf(job.ID, s.at, "tick %s has not run, but status shows %q", clock(unacknowledged), s.problem.Text())
	case hasEnded && r.Ending == Returned && nextTick > s.at && s.Holder.Node != "" && s.isError() && !showsLaterTick:
		c.failf(job.ID, s.at, "its last run has succeeded, but status shows %q", s.problem.Text())
	case s.problem.Kind == problems.RunHangs && (hasEnded || job.Timeout > 0 || r.Tick > s.at-(hangsAfterTicks-1)*job.Every):
		c.failf(job.ID, s.at, "no run hangs, but status shows %q", s.problem.Text())
	case s.problem.Kind == problems.RunHangs && r.From < s.at-job.Every-noticeTime && s.problem.Output != r.output():
		c.failf(job.ID, s.at, "run %d hangs, but status shows the output %q", r.Number, s.problem.Output)
	case isSlow(job, runs, s.at) && s.problem.Kind != problems.RunSlow && !s.isError():
		c.failf(job.ID, s.at, "its run has been slow since %s, but status shows %q", clock(r.From), s.problem.Text())
	case s.problem.Kind == problems.RunSlow && (hasEnded || s.at-r.From < max(minSlowRun, slowFactor*job.Takes)-noticeTime):
		c.failf(job.ID, s.at, "no run is slow, but status shows %q", s.problem.Text())
	}
}

// lastResetBefore returns when the last successful reset of a job before t began, or zero.
func (c statusRule) lastResetBefore(id string, t time.Duration) (at time.Duration) {
	for _, command := range c.Commands {
		if command.Verb == Reset && command.ID == id && command.Err == nil && command.From < t {
			at = max(at, command.From)
		}
	}
	return at
}

// wasReset reports whether a reset of a job has begun and succeeded during a span.
func (c statusRule) wasReset(id string, during Span) bool {
	return slices.ContainsFunc(c.Commands, func(command *Command) bool {
		return command.Verb == Reset && command.ID == id && command.Err == nil && during.covers(command.Span)
	})
}

// showsFailureOf reports whether the last failure is that of a run.
func (e *evidence) showsFailureOf(s status, r *Run) bool {
	return s.Failure != nil && e.tickOf(s.Failure.Tick) == r.Tick
}

func (s status) showsFailedRuns() bool {
	return s.problem.Kind == problems.RunFailed || s.Failure != nil && s.Failure.InRow > 0 && !s.Failure.Tick.IsZero()
}

// isSlow reports whether the last run of a job is going at t, and takes far longer than the successes before it.
func isSlow(job Job, runs []*Run, t time.Duration) bool {
	r, earlier := last(runs), runs[:len(runs)-1]
	successes := filter(earlier, func(r *Run) bool { return r.Ending == Returned })
	isUsual := len(successes) > 0 && len(successes) == len(earlier)
	return isUsual && r.To > t && t-r.From > max(minSlowRun, slowFactor*(job.Takes+noticeTime))+noticeTime
}

// isFinal reports whether the last of the runs of a job, which has failed, has used up its retries.
func (c statusRule) isFinal(job Job, runs []*Run) bool {
	return c.countFailures(job, filter(runs, func(r *Run) bool { return r.Tick == last(runs).Tick })) > job.Retries
}

// checkCrontabStatus checks the name of the crontab or one of its jobs. Their commands are sound, so
// once all has come to rest, only a run that a stop or a lost mount has cut short or that outlasts its
// ticks is a problem, or a queue that is too long, or a queued tick that a pause has dropped.
func (c statusRule) checkCrontabStatus(s status) {
	atRest := Span{s.at - stableAfter - 2*c.cluster.ttl(), s.at}
	serves := func(p *Process) bool { return p.serving().covers(atRest) }
	if !s.isError() || atRest.From < c.Quiet.From || !slices.ContainsFunc(c.Processes, serves) {
		return
	}

	job, _ := cron.DecodeStatus(s.Checkpoint) // the name is no job
	run, _ := job.LastRun()
	isCutShort := s.problem.Kind == problems.RunFailed && (run.Outcome == cron.Interrupted || run.Error == errNoMount.Error())
	isSlow := s.problem.Kind == problems.RunHangs && epoch.Add(s.at).Sub(job.Running.Tick) > time.Duration(hangsAfterTicks-1)*job.Next.Sub(job.Last)
	isOverloaded := s.problem.Kind == problems.TickMissed && c.program.Crontab.MaxRuns > 0 && job.Queued
	isDropped := s.problem.Kind == problems.TickMissed && c.wasAsked(Pause, crontabName, Span{c.tickOf(job.Results[0].Tick), s.at})
	if !isCutShort && !isSlow && !isOverloaded && !isDropped && !c.isStuckOnBadCopy(s) {
		c.failf(s.ID, s.at, "the crontab is served, but status shows %q", s.problem.Text())
	}
}
