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

// gapsOf returns the parts of a span in which an id had no run.
func (e *evidence) gapsOf(id string, during Span) []Span {
	gaps := availability{during}
	for _, r := range e.runs[id] {
		gaps = gaps.without(r.Span)
	}
	return gaps
}

// wasAsked reports whether a command for an id may have taken effect during a span.
func (e *evidence) wasAsked(verb Verb, id string, during Span) bool {
	for _, command := range e.Commands {
		if command.Verb == verb && command.ID == id && command.extended(noticeTime).overlaps(during) {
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

// hasRivalOnTrial reports whether a process of another version than the holder was on trial during a span.
func (e *evidence) hasRivalOnTrial(holder *Process, asked Span) bool {
	return slices.ContainsFunc(e.Processes, func(p *Process) bool {
		return p.Version != holder.Version && p.isOnTrial(asked) && p.serving().overlaps(asked)
	})
}

// cutsOf returns how many outages that affected only p have begun by t.
func (e *evidence) cutsOf(p *Process, t time.Duration) int {
	return len(filter(e.Outages, func(o *Outage) bool { return o.Only == p && o.From <= t }))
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

// isSound reports whether the last of the runs of a worker has outlasted all earlier failures at t.
func (e *evidence) isSound(w Worker, runs []*Run, t time.Duration) bool {
	settle := handOverTime
	if longest, hasFailed := e.longestFailedRun(w, runs[:len(runs)-1]); hasFailed {
		settle += recoveryTime(longest)
		if w.Health != nil {
			settle += max(w.Health.Interval, highlander.DefaultHealthInterval)
		}
	}

	r := last(runs)
	isHealthy := w.Fault.on(r.Process.Replica) == Healthy || w.failsRarely() || w.IsMended && r.From > e.Quiet.From
	return r.From < t-settle && r.To > t && r.Told > t && isHealthy
}

// longestFailedRun returns an upper limit for the length of the runs that a worker has to outlast.
func (e *evidence) longestFailedRun(w Worker, earlier []*Run) (longest time.Duration, hasFailed bool) {
	for _, r := range earlier {
		switch {
		case r.isFailure():
			longest, hasFailed = max(longest, r.length()), true
		case r.Ending == Returned && e.isTroubled(w.ID): // clean runs add up until one comes too fast
			longest, hasFailed = max(longest, time.Duration(w.maxRestarts()+1)*r.length()), true
		}
	}
	return longest, hasFailed
}
