package story

import (
	"slices"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// The limits of docs/operate/troubleshooting.md.
const (
	interruptionGap   = 10 * time.Minute
	manyInterruptions = 3
)

func isOfInterruptions(kind problems.Kind) bool {
	return kind == problems.Interrupted || kind == problems.InterruptedOften
}

// checkInterruptions requires that status shows a problem for a worker that runs again after losing many
// leases. Status must not show a problem about interruptions if there were only deploys, moves or kills.
func (c statusRule) checkInterruptions(s status) {
	isQuiet := s.problem.Kind == "" || s.problem.Kind == problems.NoStandby
	switch {
	case isOfInterruptions(s.problem.Kind) && !c.mayLookBack(s.problem.Kind, s.at):
		c.failf(s.ID, s.at, "no series of outages explains %q", s.problem.Text())
	case isQuiet && c.keepsBeingInterrupted(s):
		c.failf(s.ID, s.at, "it keeps being interrupted, but status shows %q", s.problem.Text())
	}
}

// keepsBeingInterrupted reports whether a worker is running, and its previous manyInterruptions runs all ended
// recently with a lost lease.
func (c statusRule) keepsBeingInterrupted(s status) bool {
	runs := c.runsBefore(s.ID, s.at)
	if len(runs) <= manyInterruptions || last(runs).isJob() || last(runs).To < s.at || c.cluster.Kind == InMemory {
		return false
	}
	return !slices.ContainsFunc(runs[len(runs)-1-manyInterruptions:len(runs)-1], func(r *Run) bool {
		hasReported := r.Process.Stopping > s.at && c.outageOf(r.Process, Span{s.at - handOverTime, s.at}) == nil
		return r.Cause != highlander.ErrLeaseLost || r.To < s.at-interruptionGap+time.Minute || !hasReported
	})
}

// mayLookBack reports whether a kind of problem may be shown at t for a sound child, because a series of faults has
// recently cost it several leases: see "crash loop" and "keeps being interrupted" in docs/operate/troubleshooting.md.
func (e *evidence) mayLookBack(kind problems.Kind, t time.Duration) bool {
	var faults []Span
	for _, o := range filter(e.Outages, func(o *Outage) bool { return o.From <= t }) {
		faults = append(faults, e.untilReconnected(o))
	}
	for _, command := range filter(e.Commands, func(command *Command) bool { return command.Verb == Expire && command.From <= t }) {
		faults = append(faults, command.Span)
	}
	hadOutage := len(faults) > 0
	for _, p := range filter(e.Processes, func(p *Process) bool { return p.Killed && p.To <= t }) {
		faults = append(faults, Span{p.To, p.To})
	}

	isSeries := isOfInterruptions(kind) && hadOutage && len(faults) > 1 || kind == problems.CrashLoop && len(faults) >= crashLoopFailures
	return isSeries && slices.ContainsFunc(faults, Span{t - interruptionGap - messageDelay, t}.overlaps)
}
