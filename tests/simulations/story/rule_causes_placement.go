package story

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// isPreempted reports whether a process with a higher priority was next, and had waited long enough.
func (c causesRule) isPreempted(child Child, r *Run, asked Span) bool {
	return slices.ContainsFunc(c.rivals(child, r, asked), func(p *Process) bool {
		after := child.Placement.Preempt[p.Host]
		return after > 0 &&
			child.Placement.compare(p, r.Process) > 0 &&
			c.waitsSince(child, p, asked.From)+after <= asked.To &&
			!c.isOutranked(child, p, r.Process, asked)
	})
}

// isOverloaded reports whether a process that had waited for the quiet time held two ids fewer.
func (c causesRule) isOverloaded(child Child, r *Run, asked Span) bool {
	if !child.Placement.Spread {
		return false
	}

	// The journal does not show who holds a job or an id that is on its way. Those count for the
	// process that has lost the run.
	loads := map[*Process]int{}
	for _, other := range c.children {
		if other.Placement.Spread {
			loads[cmp.Or(c.steadyHolder(other, asked), r.Process)]++
		}
	}
	return slices.ContainsFunc(c.rivals(child, r, asked), func(p *Process) bool {
		return loads[r.Process]-loads[p] >= 2 && c.waitsSince(child, p, asked.From)+spreadQuietTime <= asked.To
	})
}

// steadyHolder returns the process that ran a sound child throughout a span, or nil.
func (c causesRule) steadyHolder(child Child, during Span) *Process {
	if c.isTroubled(child.ID) {
		return nil
	}
	for _, r := range c.runs[child.ID] {
		if r.From+handOverTime <= during.From && during.To+noticeTime < min(r.Told, r.To) && !r.isJob() {
			return r.Process
		}
	}
	return nil
}

// rivals returns the other processes that may have waited for the id of a run during a span.
func (c causesRule) rivals(child Child, r *Run, during Span) []*Process {
	return filter(c.Processes, func(p *Process) bool {
		return p != r.Process && child.isEligible(p.Replica) && p.serving().overlaps(during)
	})
}

// waitsSince returns the earliest time since which a process can have waited without going last.
func (c causesRule) waitsSince(child Child, p *Process, t time.Duration) time.Duration {
	since := p.From
	staysAfterFailures := slices.ContainsFunc(c.program.Workers, func(w Worker) bool { return w.ID == child.ID && w.TreeBackoff > 0 })
	runs := c.runs[child.ID]
	for i, r := range runs {
		if r.Process != p || r.To > t || r.isJob() {
			continue
		}

		released := i+1 == len(runs) || !runs[i+1].sharesLease(r)
		switch {
		case r.LeaseLost || c.outageOf(p, Span{r.To, r.To}) != nil:
			since = min(since, r.To)
		case r.Cause == highlander.ErrMoved:
			since = r.To + goLastTime
		case r.isFailure() && released && !staysAfterFailures:
			since = r.To + failedLastTime
		}
	}
	return since
}

// isOutranked reports whether a process was certainly not next, because a better one waited.
func (c causesRule) isOutranked(child Child, p, holder *Process, during Span) bool {
	during.From -= handOverTime
	return slices.ContainsFunc(c.Processes, func(better *Process) bool {
		return better != holder &&
			!c.failsCheck(child, better, during) &&
			child.Placement.compare(better, p) > 0 &&
			better.serving().covers(during) &&
			c.outageOf(better, Span{0, during.To}) == nil &&
			!c.mayGoLast(child, better, during)
	})
}

// mayGoLast reports whether a process may go last for an id at some time in a span, which status does not show: see
// "After moves and failures" in docs/reference/placement.md.
func (e *evidence) mayGoLast(child Child, p *Process, during Span) bool {
	return e.isTroubled(child.ID) || slices.ContainsFunc(e.runs[child.ID], func(r *Run) bool {
		return r.Process == p && r.Cause != highlander.ErrLeaseLost && r.extended(goLastTime).overlaps(during)
	})
}

// compare compares the priorities of two processes.
func (p Placement) compare(a, b *Process) int {
	if p.Newest {
		return cmp.Compare(a.From, b.From)
	}
	return cmp.Compare(p.Priority[a.Host], p.Priority[b.Host])
}
