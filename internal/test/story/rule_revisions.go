package story

import (
	"slices"
	"strings"
	"time"

	"highlander/internal/digest"
)

// checkRevisions is the rule that a release proves itself: a good one moves the work once, and a
// bad one is not ready, gives the work back and is named in the status.
func (c *checker) checkRevisions() {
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
	return p.Ready > 0 && during.From <= p.Ready+lookInterval
}

// mayTry reports whether a process of another version may have asked the holder for its id.
func (c *checker) mayTry(holder *Process, asked Span) bool {
	return slices.ContainsFunc(c.Processes, func(p *Process) bool {
		return p.Version != holder.Version && p.isOnTrial(asked) && p.serving().overlaps(asked)
	})
}

// checkReadiness requires that a process is ready only after its version has worked.
func (c *checker) checkReadiness(w Worker) {
	for _, p := range c.Processes {
		proves := func(r *Run) bool {
			wasHealthy := w.Health == nil || r.LastPassed > 0
			return r.Process.Version == p.Version && min(r.To, p.Ready)-r.From >= trialTime && wasHealthy
		}
		if p.Ready != Never && !slices.ContainsFunc(c.runs[w.ID], proves) {
			c.failf(w.ID, p.Ready, "%v is ready, though its version has never worked", p)
		}
	}
}

// checkTries requires that a version which has failed its trial leaves the work to a proven one.
func (c *checker) checkTries(w Worker) {
	runs := c.runs[w.ID]
	for i, failed := range runs {
		if failed.Process.Ready <= failed.To || !failed.isFailure() {
			continue
		}
		// A failure within a pause does not lengthen it.
		if slices.ContainsFunc(runs[:i], func(r *Run) bool { return r.Process.Version == failed.Process.Version }) {
			continue
		}

		for _, again := range runs[i+1:] {
			between := Span{failed.From - handOverTime, again.From}
			couldWork := func(p *Process) bool {
				return p.Version != failed.Process.Version && w.isSoundOn(p) && p.Ready < between.From && p.serving().covers(between)
			}
			isEarly := again.Process.Version == failed.Process.Version && again.From < failed.To+firstTrialPause-time.Second
			isRemembered := failed.Process.serving().covers(Span{failed.To, again.From})
			if isEarly && isRemembered && c.isCalm(w.ID, between) && slices.ContainsFunc(c.Processes, couldWork) {
				c.failf(w.ID, again.From, "its version has failed at %s, and runs again on %v", clock(failed.To), again.Process)
				return
			}
		}
	}
}

// checkGoodRollout requires that a rollout of a sound version ends, and has moved the work once.
func (c *checker) checkGoodRollout(w Worker, rollout Rollout, during Span) {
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
func (c *checker) checkRevisionStatus(w Worker) {
	for _, snapshot := range c.Snapshots {
		at := snapshot.At
		if !c.isCalm(w.ID, Span{at, at}) {
			continue
		}
		problem, _ := digest.Assess(snapshot.Report, epoch.Add(at)).ProblemOf(w.ID)
		hasFailedOn := func(p *Process) bool {
			return slices.ContainsFunc(c.runs[w.ID], func(r *Run) bool { return r.Process == p && r.isFailure() && r.To < at-handOverTime })
		}

		for _, p := range c.Processes {
			isNamed := problem.Kind == digest.BadRevision && strings.HasPrefix(problem.Detail, p.Version.revision()+" ")
			if p.Ready > at && p.Stopping > at && hasFailedOn(p) && !isNamed && problem.Severity != digest.Error {
				c.failf(w.ID, at, "its revision has failed on %v, but status shows %q", p, problem.Text())
			}
		}

		isUnready := func(p *Process) bool { return p.Ready > at-handOverTime && p.extended(handOverTime).contains(at) }
		if problem.Kind == digest.BadRevision && !slices.ContainsFunc(c.Processes, isUnready) {
			c.failf(w.ID, at, "all replicas are ready, but status shows %q", problem.Text())
		}
	}
}
