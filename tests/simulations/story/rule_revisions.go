package story

import (
	"slices"
	"strings"
	"time"

	"highlander/internal/ops/problems"
)

// revisionsRule is the rule that a release proves itself: a good one moves the work once, and a
// bad one is not ready, gives the work back and is named in the status.
type revisionsRule struct{ *checker }

func (c revisionsRule) check() {
	for _, w := range c.program.Workers {
		if !w.Revisions {
			continue
		}
		c.checkReadiness(w)
		c.checkTries(w)
		c.checkRevisionStatus(w)
		for i, event := range c.Story.Events {
			if rollout, ok := event.Action.(Rollout); ok {
				c.checkGoodRollout(w, rollout, c.Events[i])
			}
		}
	}
}

// isOnTrial reports whether the revision of a process had not passed at some time in a span. It
// may take a moment to join the queue after that.
func (p *Process) isOnTrial(during Span) bool {
	return !p.isReady(Span{during.From - lookInterval, during.To})
}

// isReady reports whether the revision of a process had a pass throughout a span.
func (p *Process) isReady(during Span) bool { return !slices.ContainsFunc(p.Unready, during.overlaps) }

// checkReadiness requires that a process is ready only after its version has worked.
func (c revisionsRule) checkReadiness(w Worker) {
	for _, p := range c.Processes {
		readyAt := p.From
		if len(p.Unready) > 0 {
			readyAt = p.Unready[0].To
		}

		var worked time.Duration
		for _, r := range c.runs[w.ID] {
			length := max(0, min(r.To, readyAt)-r.From)
			wasHealthy := w.Health == nil || r.LastPassed > 0
			if r.Process.Version == p.Version && (w.Fault.on(p.Replica) == Exits || wasHealthy && length >= trialTime) {
				worked += length
			}
		}
		if readyAt != Never && worked < trialTime {
			c.failf(w.ID, readyAt, "%v is ready, though its version has never worked", p)
		}
	}
}

// checkTries requires that a process whose child fails beside the version that it replaces is not
// ready, and tries again only after a pause, and within a minute.
func (c revisionsRule) checkTries(w Worker) {
	for _, p := range c.Processes {
		runs := filter(c.runs[w.ID], func(r *Run) bool { return r.Process == p })
		i := slices.IndexFunc(runs, (*Run).isFailure)
		if i < 0 || runs[i].To == Never {
			continue
		}
		failedAt := runs[i].To
		isOnTrialUntil := func(t time.Duration) bool {
			during := Span{p.From, t}
			return c.isCalm(w.ID, during) && slices.ContainsFunc(c.Processes, func(old *Process) bool {
				return old.Version < p.Version && w.isSoundOn(old) && old.isReady(during) && old.serving().covers(during)
			})
		}

		if isOnTrialUntil(failedAt) && p.isReady(Span{failedAt, failedAt}) {
			c.failf(w.ID, failedAt, "%v stays ready after a failure in its trial", p)
		}
		retries := Span{failedAt + firstTrialPause, failedAt + trialRetryTime + w.StopTime + handOverTime}
		for _, again := range runs[i+1:] {
			hasPassedSince := !slices.ContainsFunc(p.Unready, func(s Span) bool { return s.covers(Span{failedAt, again.From}) })
			if isOnTrialUntil(again.From) && !hasPassedSince && !retries.contains(again.From) {
				c.failf(w.ID, again.From, "its version has failed at %s, and runs again on %v", clock(failedAt), p)
			}
		}
	}
}

// checkGoodRollout requires that a rollout of a sound version ends, and has moved the work once.
func (c revisionsRule) checkGoodRollout(w Worker, rollout Rollout, during Span) {
	isUpdated := func(p *Process) bool { return p.Version == rollout.Version }
	hadVersion := slices.ContainsFunc(c.Processes, func(p *Process) bool { return isUpdated(p) && p.From < during.From && p.To > during.From })
	if hadVersion || w.Fault.Symptom != Healthy || !c.isCalm(w.ID, during) {
		return
	}

	if during.length() >= rollout.Deadline {
		c.failf(w.ID, during.To, "the rollout of a sound version stalls")
	}
	if moves := filter(c.runs[w.ID], func(r *Run) bool { return during.contains(r.From) }); len(moves) != 1 {
		c.failf(w.ID, during.From, "the rollout of a sound version moves the work %d times", len(moves))
	}
}

// checkRevisionStatus requires that status names a revision while a process that it has failed on
// waits, and at no other time.
func (c revisionsRule) checkRevisionStatus(w Worker) {
	for _, snapshot := range c.Snapshots {
		at := snapshot.At
		if !c.isCalm(w.ID, Span{at, at}) {
			continue
		}
		problem, _ := problems.Assess(snapshot.Report, epoch.Add(at)).ProblemOf(w.ID)
		hasFailedOn := func(p *Process) bool {
			return slices.ContainsFunc(c.runs[w.ID], func(r *Run) bool {
				isUnreadySince := slices.ContainsFunc(p.Unready, func(s Span) bool { return s.covers(Span{r.To, at}) })
				return r.Process == p && r.isFailure() && r.To < at-handOverTime && isUnreadySince
			})
		}

		for _, p := range c.Processes {
			isNamed := problem.Kind == problems.BadRevision && strings.HasPrefix(problem.Detail, p.Version.revision()+" ")
			if p.Stopping > at && hasFailedOn(p) && !isNamed && problem.Severity != problems.Error {
				c.failf(w.ID, at, "its revision has failed on %v, but status shows %q", p, problem.Text())
			}
		}

		isUnready := func(p *Process) bool {
			return !p.isReady(Span{at - handOverTime, at}) && p.extended(handOverTime).contains(at)
		}
		if problem.Kind == problems.BadRevision && !slices.ContainsFunc(c.Processes, isUnready) {
			c.failf(w.ID, at, "all replicas are ready, but status shows %q", problem.Text())
		}
	}
}
