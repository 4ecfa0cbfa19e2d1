package story

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/problems"
)

// status is what "highlander status" says about one id in one snapshot.
type status struct {
	highlander.IDStatus
	at      time.Duration
	problem problems.Problem // zero if there is none
}

func (s status) isError() bool { return s.problem.Severity == problems.Error }

// checkStatus is the rule that work which is not being done is a problem, work which is being done
// is none, and the cause that is named is the real one.
func (c *checker) checkStatus() {
	c.checkClusterStatus()
	for _, snapshot := range c.Snapshots {
		assessment := problems.Assess(snapshot.Report, epoch.Add(snapshot.At))
		statusOf := func(id string) status {
			problem, _ := assessment.ProblemOf(id)
			return status{snapshot.Status(id), snapshot.At, problem}
		}

		for _, w := range c.program.Workers {
			c.checkWorkerStatus(w, statusOf(w.ID))
		}
		for _, job := range c.program.Jobs {
			c.checkJobStatus(job, statusOf(job.ID))
		}
		for _, child := range c.children {
			c.checkLastFailure(child, statusOf(child.ID))
			c.checkLosses(statusOf(child.ID))
		}
		c.checkLostTicks(snapshot, statusOf)
		c.checkCopies(statusOf(crontabName))
		for _, id := range snapshot.IDs {
			if strings.HasPrefix(id.ID, crontabName) {
				c.checkCrontabStatus(statusOf(id.ID))
			}
		}
	}
}

// isCalm reports whether the cluster has had the time, during a span, to learn all that its nodes know.
func (c *checker) isCalm(id string, during Span) bool {
	lag := c.cluster.ttl() + handOverTime
	inOutage := func(o *Outage) bool { return c.untilReconnected(o).extended(lag).overlaps(during) }
	inTakeOver := func(s Span) bool { return s.extended(handOverTime).overlaps(during) }
	return !slices.ContainsFunc(c.Outages, inOutage) && !slices.ContainsFunc(c.takeOvers(id), inTakeOver)
}

// runsBefore returns the runs of an id that have started before t.
func (c *checker) runsBefore(id string, t time.Duration) []*Run {
	return filter(c.runs[id], func(r *Run) bool { return r.From < t })
}

// mayBeDeathLoop reports whether enough holders may have died for a crash loop.
func (c *checker) mayBeDeathLoop(id string, t time.Duration) bool {
	deaths := len(filter(c.Processes, func(p *Process) bool { return p.Killed && p.To <= t }))
	deaths += len(filter(c.Commands, func(command *Command) bool { return command.Verb == Expire && command.ID == id }))
	return deaths+len(c.Outages) >= crashLoopFailures
}

func (c *checker) checkWorkerStatus(w Worker, s status) {
	runs := c.runsBefore(w.ID, s.at)
	if len(runs) == 0 || !c.isCalm(w.ID, Span{s.at, s.at}) {
		return
	}

	latest := last(runs)
	isDone := w.Restart != highlander.Permanent && slices.ContainsFunc(runs, func(r *Run) bool { return r.Ending == Returned })
	switch {
	case latest.To < s.at-handOverTime && !isDone && !s.isError():
		c.failf(w.ID, s.at, "it has not run since %s, but status shows %q", clock(latest.To), s.problem.Text())
	case c.isInCrashLoop(w, runs, s.at) && (!s.isError() || s.Failure == nil || s.Failure.InRow < crashLoopFailures):
		c.failf(w.ID, s.at, "it keeps failing, but status shows %q and %+v", s.problem.Text(), s.Failure)
	case w.failsRarely() && s.Failure != nil && s.Failure.InRow > 1:
		c.failf(w.ID, s.at, "it fails rarely, but status shows %+v", *s.Failure)
	case c.isSound(w, runs, s) && (s.isError() || s.problem.Kind == problems.Unsteady):
		c.failf(w.ID, s.at, "it has worked since %s, but status shows %q", clock(latest.From), s.problem.Text())
	}
}

// healthyFor returns for how long a run that has ended was healthy.
func (r *Run) healthyFor() time.Duration {
	if r.CheckFailed {
		return max(0, r.LastPassed-r.From)
	}
	return r.length()
}

// isInCrashLoop reports whether the last runs of a worker that have ended before t have each failed,
// and none, nor the run that is going, has outlasted the run before it.
func (c *checker) isInCrashLoop(w Worker, runs []*Run, t time.Duration) bool {
	first := len(runs) - crashLoopFailures
	if last(runs).To > t-noticeTime {
		first--
	}
	if first < 0 || w.Restart == highlander.Temporary || last(runs).Ending == Returned {
		return false
	}

	series := runs[first:]
	for i, r := range series {
		healthy := t - r.From
		if i < crashLoopFailures {
			if !r.isFailure() || r.To >= min(t-noticeTime, r.Process.Stopping) {
				return false
			}
			healthy = r.healthyFor()
		}
		if i > 0 && healthy >= recoveryTime(series[i-1].healthyFor())-noticeTime {
			return false
		}
	}
	return c.isCalm(w.ID, Span{series[0].From, t})
}

// failsRarely reports whether each run of a worker outlasts all earlier failures before it fails.
func (w Worker) failsRarely() bool { return w.exits() && w.Fault.After > maxRecoveryTime }

// isSound reports whether the last of the runs of a worker has outlasted all earlier failures.
func (c *checker) isSound(w Worker, runs []*Run, s status) bool {
	settle := handOverTime
	if longest, hasFailed := c.longestFailedRun(w, runs[:len(runs)-1], s); hasFailed {
		settle += recoveryTime(longest)
		if w.Health != nil {
			settle += max(w.Health.Interval, highlander.DefaultHealthInterval)
		}
	}

	r := last(runs)
	isHealthy := w.Fault.on(r.Process.Replica) == Healthy || w.failsRarely()
	return r.From < s.at-settle && r.To > s.at && r.Told > s.at && isHealthy
}

// longestFailedRun returns an upper limit for the length of the runs that a worker has to outlast.
func (c *checker) longestFailedRun(w Worker, earlier []*Run, s status) (longest time.Duration, hasFailed bool) {
	for _, r := range earlier {
		switch {
		case r.isFailure():
			longest, hasFailed = max(longest, r.length()), true
		case r.Ending == Returned && c.isTroubled(w.ID): // clean runs add up until one comes too fast
			longest, hasFailed = max(longest, time.Duration(w.maxRestarts()+1)*r.length()), true
		}
	}
	if ends := s.History; c.mayBeDeathLoop(w.ID, s.at) && len(ends) >= crashLoopFailures {
		longest, hasFailed = max(longest, ends[0].Time.Sub(ends[1].Time)), true
	}
	return longest, hasFailed
}

// checkLastFailure requires that the failure in the status has happened, where and when it says.
func (c *checker) checkLastFailure(child Child, s status) {
	f := s.Failure
	if f != nil && f.Error == errNoMount.Error() && child.checksEligibility() {
		return
	}
	if f == nil || strings.HasPrefix(f.Error, "interrupted") || !c.isTroubled(child.ID) && !c.isCalm(child.ID, Span{0, s.at}) {
		return // the rule on records explains each interruption
	}

	failedAt := func(t time.Time, node string) bool {
		return slices.ContainsFunc(c.runs[child.ID], func(r *Run) bool {
			around := Span{min(r.Told, r.To) - noticeTime, r.To + noticeTime}
			return (r.isFailure() || r.Ending == Returned && !r.isJob()) && around.contains(t.Sub(epoch)) && (node == "" || node == r.Process.Node)
		})
	}
	// On a healthy host, a run may time out while it waits for its checkpoint in an outage.
	timedOut := slices.ContainsFunc(c.runs[child.ID], func(r *Run) bool {
		return r.Cause == cron.ErrTimeout && r.Tick == f.Tick.Sub(epoch)
	})
	switch {
	case !failedAt(f.Time, f.Node):
		c.failf(child.ID, s.at, "status shows a failure that did not happen: %+v", *f)
	case f.InRow > 0 && !failedAt(f.Since, "") && f.Tick.IsZero():
		c.failf(child.ID, s.at, "nothing has failed when the series of %+v began", *f)
	case child.Fault.Symptom == Fails && !timedOut && !strings.Contains(f.Error, errFault.Error()):
		c.failf(child.ID, s.at, "status shows %q, not the error of the child", f.Error)
	}
}

// checkLosses requires that a node which has outlived an outage is not said to have died, and that
// the gap begins when its child has stopped.
func (c *checker) checkLosses(s status) {
	reason := highlander.ReasonDisconnected
	if c.cluster.Kind == Embedded {
		reason = highlander.ReasonNoQuorum
	}
	for _, r := range c.runs[s.ID] {
		outlived := r.Process.Stopping > s.at && c.isCalm(s.ID, Span{s.at, s.at})
		if r.Cause != highlander.ErrLeaseLost || r.To > s.at || c.cluster.Kind == InMemory || !outlived {
			continue
		}
		for _, end := range s.History {
			at := end.Time.Sub(epoch)
			isOfRun := end.Node == r.Process.Node && at > r.LeaseSince && at <= r.To
			if isOfRun && (end.Reason != reason || at < r.To-time.Millisecond) {
				c.failf(s.ID, s.at, "an outage has stopped it at %s, but status shows %q at %s", clock(r.To), end.Reason, clock(at))
			}
		}
	}
}
