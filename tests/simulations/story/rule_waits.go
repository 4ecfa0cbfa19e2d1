package story

import (
	"errors"
	"slices"
	"time"

	"highlander"
)

// waitsRule is the rule that the product waits as long as the docs state, and no longer.
type waitsRule struct{ *checker }

func (c waitsRule) check() {
	for _, w := range c.program.Workers {
		if w.TreeBackoff > 0 && w.exits() {
			c.checkTreeBackoff(w)
		} else {
			c.checkVacancies(w)
			c.checkRestarts(w)
		}
		c.checkEscalation(w)
		c.checkEligibility(w.Child, w.isInTree())
	}
	for _, job := range c.program.Jobs {
		c.checkRetryPauses(job)
		c.checkLateness(job)
		c.checkFailedTicks(job)
		c.checkEligibility(job.Child, false)
	}
}

// isDone reports whether a worker is not to be restarted after a run.
func (w Worker) isDone(r *Run) bool {
	return r.Ending == Returned && w.Restart != highlander.Permanent || r.Ending == Failed && w.Restart == highlander.Temporary
}

// checkVacancies requires that a worker starts as soon as a node can start it.
func (c waitsRule) checkVacancies(w Worker) {
	available := c.availabilityOf(w.Child, max(w.Backoff, yieldTime), nil)
	var vacant time.Duration
	for _, r := range c.runs[w.ID] {
		if by := available.deadline(vacant); r.From > by {
			c.failf(w.ID, vacant, "it runs nowhere until %s, but could by %s", clock(r.From), clock(by))
		}
		if w.isDone(r) { // from now on, a process may hold the id without running it
			return
		}
		vacant = r.To
	}
	if by := available.deadline(vacant); by != Never {
		c.failf(w.ID, vacant, "it never runs again, but could by %s", clock(by))
	}
}

// restarts follows the rules of highlander.restartPolicy for a worker in one process.
type restarts struct {
	recent    []time.Duration // the exits within the window
	inRow     int
	pause     time.Duration // the last back-off, before its jitter
	notBefore time.Duration
	gaveUp    bool
}

// count counts a run. It returns whether the worker has to restart in place, and at once.
func (s *restarts) count(w Worker, r *Run) (atOnce bool) {
	healthyUntil := r.To
	if r.CheckFailed {
		healthyUntil = r.LastPassed
	}
	if healthyUntil-r.From >= stableAfter || r.Ending == Returned {
		s.inRow, s.pause = 0, 0
	}

	exited := r.Ending == Returned || r.Ending == Failed
	switch {
	case w.isDone(r):
		s.notBefore = Never
		return false
	case r.LeaseLost, !exited && !r.isFailure():
		return false
	case r.isFailure():
		s.inRow++
	}

	tooFast := false
	if exited {
		s.recent = append(filter(s.recent, func(t time.Duration) bool { return r.To-t <= highlander.DefaultWindow }), r.To)
		tooFast = len(s.recent) > w.maxRestarts()
	}
	tooOften := tooFast || s.inRow > w.maxRestarts()
	switch {
	case tooOften && w.Backoff > 0:
		s.pause = min(max(2*s.pause, firstBackoff), w.Backoff)
		s.notBefore = r.To + s.pause/2
	case tooFast:
		s.notBefore, s.gaveUp = Never, true
	}
	return exited && !tooOften
}

func (c waitsRule) checkRestarts(w Worker) {
	states := map[*Process]*restarts{}
	for _, p := range c.Processes {
		states[p] = new(restarts)
	}

	runs := c.runs[w.ID]
	for i, r := range runs {
		state := states[r.Process]
		if r.From < state.notBefore {
			c.failf(w.ID, r.From, "it starts on %v, but after its last run there it must not before %s", r.Process, clock(state.notBefore))
		}
		restarted := i+1 < len(runs) && runs[i+1].sharesLease(r) && runs[i+1].From == r.To
		atOnce := state.count(w, r)
		if w.isInTree() && w.exits() && !atOnce { // the next run is in a new tree, which counts anew
			state.inRow, state.recent = 0, nil
		}
		ridesOut := c.cluster.RideOut > 0 && c.outageOf(r.Process, Span{r.To, r.To}) != nil
		isHeldUp := ridesOut || c.failsCheck(w.Child, r.Process, Span{r.To, r.To})
		if atOnce && !restarted && r.To < min(r.Process.Stopping, c.Quiet.To) && !isHeldUp {
			c.failf(w.ID, r.To, "it does not restart at once on %v after %d failures in a row", r.Process, state.inRow)
		}
	}

	for _, p := range c.Processes {
		if p.GaveUpOn == w.ID && errors.Is(p.Err, highlander.ErrTooManyRestarts) && !states[p].gaveUp {
			c.failf(w.ID, p.Stopping, "%v gives up within the restart intensity", p)
		}
	}
}

// checkEscalation requires that a tree, however deep, passes its lease on after as many failures as
// a plain worker would, if a node waits on which it has never run.
func (c waitsRule) checkEscalation(w Worker) {
	if !w.isInTree() || w.Fault.Symptom != Fails || w.turn() == Never {
		return
	}

	runs, limit := c.runs[w.ID], w.maxRestarts()+1
	for i := limit; i < len(runs); i++ {
		first, r := runs[i-limit], runs[i]
		waits := func(p *Process) bool {
			waiting := Span{first.From - c.cluster.ttl() - handOverTime, r.From}
			return p.serving().covers(waiting) && c.outageOf(p, waiting) == nil && c.outageOf(r.Process, waiting) == nil &&
				w.isEligible(p.Replica) && !c.failsCheck(w.Child, p, waiting) &&
				!slices.ContainsFunc(runs[:i+1], func(r *Run) bool { return r.Process == p })
		}
		if first.Token == r.Token && slices.ContainsFunc(c.Processes, waits) {
			c.failf(w.ID, r.From, "its tree does not escalate on %v after %d failures, though another node waits", r.Process, limit)
			return
		}
	}
}

// checkEligibility requires that a worker or a run starts only where its check passes. A supervisor
// restarts its children without a check.
func (c waitsRule) checkEligibility(child Child, inTree bool) {
	for i, r := range c.runs[child.ID] {
		if inTree && i > 0 && c.runs[child.ID][i-1].sharesLease(r) {
			continue
		}

		checked := Span{r.From, r.From}
		if r.isJob() { // before the save, which may take long
			checked.From = r.Tick - time.Millisecond
		}
		unmounted := slices.ContainsFunc(c.Unmounts, func(u Unmounted) bool { return u.Host == r.Process.Host && u.covers(checked) })
		if !child.isEligible(r.Process.Replica) || child.checksEligibility() && unmounted {
			c.failf(child.ID, r.From, "it starts on %v, which is not eligible", r.Process)
		}
	}
}
