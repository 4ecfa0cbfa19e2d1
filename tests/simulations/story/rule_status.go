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

// statusRule is the rule that work which is not being done is a problem, work which is being done
// is none, and the cause that is named is the real one.
type statusRule struct{ *checker }

func (c statusRule) check() {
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
			c.checkLosses(child, statusOf(child.ID))
			c.checkInterruptions(statusOf(child.ID))
		}
		c.checkLostTicks(snapshot, statusOf)
		c.checkCopies(statusOf(crontabName))
		for _, id := range snapshot.IDs {
			if strings.HasPrefix(id.ID, crontabName) {
				c.checkCrontabStatus(statusOf(id.ID))
				c.checkInterruptions(statusOf(id.ID))
			}
		}
	}
}

func (c statusRule) checkWorkerStatus(w Worker, s status) {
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
	case s.problem.Kind == problems.InterruptedOften: // see checkInterruptions
	case c.isSound(w, runs, s.at) && (s.isError() || s.problem.Kind == problems.Unsteady):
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
func (c statusRule) isInCrashLoop(w Worker, runs []*Run, t time.Duration) bool {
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

// checkLastFailure requires that the failure in the status has happened, where and when it says.
func (c statusRule) checkLastFailure(child Child, s status) {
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
		return r.Cause == cron.ErrTimeout && r.Tick == c.tickOf(f.Tick)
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
func (c statusRule) checkLosses(child Child, s status) {
	reason := highlander.ReasonDisconnected
	if c.cluster.Kind == Embedded {
		reason = highlander.ReasonNoQuorum
	}
	for _, r := range c.runs[s.ID] {
		outlived := r.Process.Stopping > s.at && c.isCalm(s.ID, Span{s.at, s.at})
		if r.Cause != highlander.ErrLeaseLost || r.To > s.at || c.cluster.Kind == InMemory || !outlived {
			continue
		}
		stoppedAt := r.To
		if child.IgnoresLoss { // its run outlasts the lease
			stoppedAt = min(r.To, r.Told+r.TimeLeft)
		}
		for _, end := range s.History {
			at := end.Time.Sub(epoch)
			isOfRun := end.Node == r.Process.Node && at > r.LeaseSince && at <= r.To
			if isOfRun && (end.Reason != reason || at < stoppedAt-time.Millisecond) {
				c.failf(s.ID, s.at, "an outage has stopped it at %s, but status shows %q at %s", clock(r.To), end.Reason, clock(at))
			}
		}
	}
}
