package story

import (
	"slices"
	"time"

	"highlander"
)

// evidence is a journal with the queries that several rules need. Its methods report no violations.
// Those about outages and take-overs are in availability.go, those about ticks in evidence_ticks.go, and
// the allowances for resting nodes in evidence_crowd.go.
type evidence struct {
	*Journal
	cluster  Cluster
	program  Program
	children []Child
	runs     map[string][]*Run // by id
}

func newEvidence(j *Journal) *evidence {
	e := &evidence{Journal: j, cluster: j.Story.Cluster, program: j.Story.Program, runs: map[string][]*Run{}}
	e.children = e.program.children()
	for _, r := range j.Runs {
		e.runs[r.ID] = append(e.runs[r.ID], r)
	}
	return e
}

// childOf returns the options of a worker or a job. For any other id, it returns the defaults.
func (e *evidence) childOf(id string) Child {
	if i := slices.IndexFunc(e.children, func(child Child) bool { return child.ID == id }); i >= 0 {
		return e.children[i]
	}
	return Child{}
}

// runsBefore returns the runs of an id that have started before t.
func (e *evidence) runsBefore(id string, t time.Duration) []*Run {
	return filter(e.runs[id], func(r *Run) bool { return r.From < t })
}

// wasAsked reports whether a command for an id may have taken effect during a span.
func (e *evidence) wasAsked(verb Verb, id string, during Span) bool {
	for _, command := range e.Commands {
		if command.Verb == verb && command.ID == id && e.effectOf(command).overlaps(during) {
			return true
		}
	}
	return false
}

// whenAsked returns when a move may have been asked for that the process of a run acted on at t.
func (e *evidence) whenAsked(child Child, r *Run, t time.Duration) Span {
	asked := Span{t - noticeTime, t}
	if r.From == t { // the request may have come while an earlier run was stopping
		asked.From -= child.StopTime
	}
	for _, o := range slices.Backward(e.Outages) { // the request or the news of it may have been held up
		if e.untilReconnected(o).overlaps(asked) {
			asked.From = min(asked.From, o.From-noticeTime)
		}
	}
	return asked
}

// mayTry reports whether a process of another version may have asked the holder for its id.
func (e *evidence) mayTry(holder *Process, asked Span) bool {
	return slices.ContainsFunc(e.Processes, func(p *Process) bool {
		return p.Version != holder.Version && p.isOnTrial(asked) && p.serving().overlaps(asked)
	})
}

// deathsOf returns how often the leases of a host may have ended as "died".
func (e *evidence) deathsOf(host Host) int {
	kills := filter(e.Processes, func(p *Process) bool { return p.Host == host && p.Killed })
	outages := filter(e.Outages, func(o *Outage) bool { return o.Only == nil || o.Only.Host == host })
	expiries := filter(e.Commands, func(command *Command) bool { return command.Verb == Expire })
	return len(kills) + len(outages) + len(expiries)
}

// mayBeSick reports whether p may count as sick at t, because it was cut off twice while the other processes
// stayed connected. A sick process goes last and gives up its ids.
func (e *evidence) mayBeSick(p *Process, t time.Duration) bool { return e.cutsOf(p, t) >= 2 }

// cutsOf returns how many outages that affected only p have begun by t.
func (e *evidence) cutsOf(p *Process, t time.Duration) int {
	return len(filter(e.Outages, func(o *Outage) bool { return o.Only == p && o.From <= t }))
}

// mayBeDeathLoop reports whether enough holders may have died for a crash loop.
func (e *evidence) mayBeDeathLoop(id string, t time.Duration) bool {
	deaths := len(filter(e.Processes, func(p *Process) bool { return p.Killed && p.To <= t }))
	deaths += len(filter(e.Commands, func(command *Command) bool { return command.Verb == Expire && command.ID == id }))
	return deaths+len(e.Outages) >= crashLoopFailures
}

// isTroubled reports whether the child of an id has ever given its node a reason to release it,
// or to stop counting it.
func (e *evidence) isTroubled(id string) bool {
	for _, w := range e.program.Workers {
		if w.ID == id && w.Fault.Symptom == Exits {
			return w.Restart != highlander.Permanent || w.exitsTooFast()
		}
	}
	return slices.ContainsFunc(e.runs[id], (*Run).isFailure)
}

// isSound reports whether the last of the runs of a worker has outlasted all earlier failures.
func (e *evidence) isSound(w Worker, runs []*Run, s status) bool {
	settle := handOverTime
	if longest, hasFailed := e.longestFailedRun(w, runs[:len(runs)-1], s); hasFailed {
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
func (e *evidence) longestFailedRun(w Worker, earlier []*Run, s status) (longest time.Duration, hasFailed bool) {
	for _, r := range earlier {
		switch {
		case r.isFailure():
			longest, hasFailed = max(longest, r.length()), true
		case r.Ending == Returned && e.isTroubled(w.ID): // clean runs add up until one comes too fast
			longest, hasFailed = max(longest, time.Duration(w.maxRestarts()+1)*r.length()), true
		}
	}
	if ends := s.History; e.mayBeDeathLoop(w.ID, s.at) && len(ends) >= crashLoopFailures {
		longest, hasFailed = max(longest, ends[0].Time.Sub(ends[1].Time)), true
	}
	return longest, hasFailed
}
