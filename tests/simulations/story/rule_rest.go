package story

import (
	"maps"
	"slices"
	"time"

	"highlander"
)

// restRule is the rule that, while nothing happens, sound ids settle where placement wants them,
// and a faulty id ends up where it works.
type restRule struct{ *checker }

func (c restRule) check() {
	restsAt := c.lastDisturbance() + c.settleTime()
	if restsAt < c.Quiet.To {
		c.checkMovesEnd(restsAt)
		c.checkPreempted()
		c.checkEven()
	}

	for _, w := range c.program.Workers {
		if !w.Revisions { // see checkTries
			c.checkFaulty(w.Child, w.turn(), 0)
		}
		c.checkRegained(w.Child)
	}
	for _, job := range c.program.Jobs {
		c.checkFaulty(job.Child, job.turn(), job.Every)
	}
}

// lastDisturbance returns when the last event or the last exit of a process was over.
func (c restRule) lastDisturbance() time.Duration {
	at := c.Quiet.From
	for _, p := range c.Processes {
		at = max(at, p.From)
		if p.GaveUpOn != "" {
			at = max(at, p.To+restartDelay)
		}
	}
	for _, u := range c.Unmounts {
		at = max(at, u.To+highlander.DefaultEligibilityInterval)
	}
	return at + c.cluster.ttl()
}

// settleTime returns how long placement may take for its last move after a disturbance.
func (c restRule) settleTime() time.Duration {
	var wait, stop time.Duration
	for _, child := range c.children {
		if child.Placement.Spread {
			wait = max(wait, 2*spreadQuietTime) // a death doubles it
		}
		for _, after := range child.Placement.Preempt {
			wait = max(wait, after)
		}
		stop = max(stop, child.StopTime)
	}
	for _, job := range c.program.Jobs {
		stop = max(stop, job.Takes+job.StopTime, job.Timeout+job.StopTime)
	}
	if wait == 0 {
		// A trial undoes a move: see docs/reference/placement.md.
		isUndone := func(w Worker) bool { return w.Revisions && c.wasAsked(Move, w.ID, Span{0, c.Quiet.From}) }
		if slices.ContainsFunc(c.program.Workers, isUndone) {
			return 2 * (stop + handOverTime)
		}
		return stop + handOverTime
	}

	// A node that has just lost an id goes last, then waits its time. The move that it asks for
	// can make one more necessary.
	return stop + goLastTime + 2*(wait+stop+handOverTime)
}

// checkMovesEnd allows no new lease of a sound id after restsAt, except for the moves by which
// spreading makes up for a troubled id.
func (c restRule) checkMovesEnd(restsAt time.Duration) {
	var spreadMoves []*Run
	allowed := 0
	troubledSpread := filter(c.children, func(child Child) bool { return child.Placement.Spread && c.isTroubled(child.ID) })
	for _, child := range c.children {
		leases := slices.CompactFunc(slices.Clone(c.runs[child.ID]), func(a, b *Run) bool { return a.Token == b.Token })
		late := filter(leases, func(r *Run) bool { return r.LeaseSince > restsAt })
		switch troubled := c.isTroubled(child.ID); {
		case troubled && child.Placement.Spread:
			allowed += 2 * (1 + c.countLongLeases(leases))
			// Repeated moves can push an id's failure out of its history, which ends its probation and causes
			// further moves: see placement.Probation.
			if len(troubledSpread) > 1 {
				allowed += len(late) / highlander.MaxHistory
			}
		case troubled:
		case child.Placement.Spread:
			spreadMoves = append(spreadMoves, late...)
		case len(late) > 0:
			c.failf(child.ID, late[0].LeaseSince, "it moves to %v, but should rest from %s", late[0].Process, clock(restsAt))
		}
	}

	if len(spreadMoves) > allowed {
		r := last(spreadMoves)
		c.failf(r.ID, r.LeaseSince, "spreading moves sound ids %d times after %s; %d are allowed", len(spreadMoves), clock(restsAt), allowed)
	}
}

// countLongLeases returns how many leases, given by their first runs, ended a probation.
func (c restRule) countLongLeases(leases []*Run) int {
	count, end := 0, c.Quiet.To
	for _, r := range slices.Backward(leases) {
		if end-r.LeaseSince >= probationTime {
			count++
		}
		end = r.LeaseSince
	}
	return count
}

// survivors returns the processes that can run a child at the end of the story.
func (e *evidence) survivors(child Child) []*Process {
	return filter(e.Processes, func(p *Process) bool { return p.Stopping == Never && child.isEligible(p.Replica) })
}

// checkPreempted requires that an id has the highest priority if all who have that preempt.
func (c restRule) checkPreempted() {
	for _, child := range c.children {
		candidates := c.survivors(child)
		if len(candidates) == 0 || c.isTroubled(child.ID) {
			continue
		}
		top := slices.MaxFunc(candidates, child.Placement.compare)
		best := filter(candidates, func(p *Process) bool { return child.Placement.compare(p, top) == 0 })
		holder := last(c.Snapshots).Status(child.ID).Holder.Node
		if !slices.ContainsFunc(best, func(p *Process) bool { return p.Node == holder || child.Placement.Preempt[p.Host] == 0 }) {
			c.failf(child.ID, c.Quiet.To, "%v has not preempted %q", top, holder)
		}
	}
}

// checkRegained requires that an outage of the server does not pass a sound id to a lower priority.
func (c restRule) checkRegained(child Child) {
	runs := c.runs[child.ID]
	for i := 1; i < len(runs); i++ {
		lost, next := runs[i-1], runs[i]
		if lost.Cause != highlander.ErrLeaseLost || child.Placement.compare(next.Process, lost.Process) >= 0 {
			continue
		}

		p, gap := lost.Process, Span{lost.Told, next.From}
		outages := filter(c.Outages, func(o *Outage) bool { return o.affects(p) && c.untilReconnected(o).overlaps(gap) })
		waited := p.serving().covers(gap) && !c.failsCheck(child, p, gap) && !c.mayGoLast(child, p, gap)
		if len(outages) == 1 && outages[0].Only == nil && waited {
			c.failf(child.ID, next.From, "after the outage it starts on %v, though %v has a higher priority", next.Process, p)
		}
	}
}

// checkEven requires even counts, if all spread ids are sound and may run anywhere.
func (c restRule) checkEven() {
	loads := map[string]int{}
	for _, p := range c.survivors(Child{}) {
		loads[p.Node] = 0
	}

	var id string
	for _, child := range c.children {
		if !child.Placement.Spread {
			continue
		}
		if child.Placement.Priority != nil || len(child.Ineligible) > 0 || c.isTroubled(child.ID) {
			return
		}
		id = child.ID
		loads[last(c.Snapshots).Status(id).Holder.Node]++
	}

	if counts := slices.Collect(maps.Values(loads)); id != "" && slices.Max(counts)-slices.Min(counts) > 1 {
		c.failf(id, c.Quiet.To, "the spread ids are uneven: %v", loads)
	}
}
