package story

import (
	"slices"
	"time"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/ops/problems"
)

// recordsRule is the rule that Inspect says what happened.
type recordsRule struct{ *checker }

func (c recordsRule) check() {
	for _, s := range c.Snapshots {
		if s.Err != nil {
			c.failf("", s.At, "Inspect: %v", s.Err)
			continue
		}
		for _, child := range c.children {
			c.checkHolder(child, s)
			c.checkHistory(child, s)
		}
		for _, job := range c.program.Jobs {
			c.checkResults(job, s)
		}
	}
}

func (c recordsRule) checkHolder(child Child, s Snapshot) {
	status := s.Status(child.ID)
	around := Span{s.At - handOverTime, s.At + 1}
	for _, r := range c.runs[child.ID] {
		hasMerged := c.cluster.Kind == Embedded && c.outageOf(r.Process, Span{0, s.At}) != nil // leases then get new tokens
		hasToken := status.Holder.Token == r.Token || (hasMerged && status.Holder.Token > r.Token)
		if r.covers(around) && r.Told > s.At && (status.Holder.Node != r.Process.Node || !hasToken) {
			c.failf(child.ID, s.At, "it runs on %v with token %d, but its holder is %+v", r.Process, r.Token, status.Holder)
		}
	}

	if status.Failures > 0 && !c.isTroubled(child.ID) {
		c.failf(child.ID, s.At, "it has never failed, but shows %d failures", status.Failures)
	}
}

func (c recordsRule) checkHistory(child Child, s Snapshot) {
	status := s.Status(child.ID)
	if status.State == highlander.IDVacant && len(status.History) == 0 {
		c.failf(child.ID, s.At, "it is vacant, and its history has no first entry")
	}

	for _, end := range problems.LeaseEnds(status) {
		at := end.Time.Sub(epoch)

		// A server stores no end for a first lease that was released before it began, so Inspect names no node.
		isFirstLease := c.cluster.isServer() && end.Reason == highlander.ReasonStopped && len(c.runsBefore(child.ID, at)) == 0
		explains := func(p *Process) bool {
			return (end.Node == p.Node || end.Node == "" && isFirstLease) && c.hadReason(child, p, end.Reason, at)
		}
		if !slices.ContainsFunc(c.Processes, explains) {
			c.failf(child.ID, at, "nothing explains that a lease of %s has ended as %q", end.Node, end.Reason)
		}

		// Any server looks slow when it returns from an outage, but the other causes need a statement.
		cause := servererr.Cause(end.Server)
		isStated := func(o *Outage) bool { return o.Cause == cause && o.From <= s.At }
		if (cause == servererr.Full || cause == servererr.Locked) && !slices.ContainsFunc(c.Outages, isStated) {
			c.failf(child.ID, at, "status says that the server was %s, which it never was", cause)
		}
	}
}

// hadReason reports whether a process had a reason to end its lease at t.
func (c recordsRule) hadReason(child Child, p *Process, reason highlander.Reason, t time.Duration) bool {
	ran := func(how func(*Run) bool) bool {
		return slices.ContainsFunc(c.runs[child.ID], func(r *Run) bool {
			sameHost := r.isJob() && r.Process.Host == p.Host // the failed ticks of a job count by host
			return (r.Process == p || sameHost) && r.To.Truncate(time.Millisecond) <= t && how(r)
		})
	}
	nearby := Span{t - c.cluster.ttl(), t + c.cluster.ttl()}

	// An embedded coordinator that is cut off grants leases that never reach their nodes, and later ends them.
	wasApart := slices.ContainsFunc(c.Processes, func(q *Process) bool {
		return (q == p || c.cluster.Kind == Embedded) && c.outageOf(q, nearby) != nil
	})

	switch reason {
	case highlander.ReasonStopped: // also of a lease that was assigned, but had not begun
		return p.Stopping <= t+c.cluster.ttl() || wasApart || c.failsCheck(child, p, Span{t - noticeTime, t + noticeTime})
	case highlander.ReasonIneligible:
		return c.failsCheck(child, p, Span{t - noticeTime, t + noticeTime})
	case highlander.ReasonNoQuorum: // it ends when the child has stopped
		return c.cluster.Kind == Embedded && c.outageOf(p, Span{t - child.shutdown(), t}) != nil
	case highlander.ReasonDisconnected:
		return c.outageOf(p, nearby) != nil
	case highlander.ReasonDied:
		return p.Killed || wasApart || c.wasAsked(Expire, child.ID, nearby)
	case highlander.ReasonMoved:
		if c.folderReturns(t) {
			return true
		}
		return child.Placement.Spread || child.Placement.Preempt != nil ||
			c.hasRivalOnTrial(p, Span{0, t + time.Millisecond}) || c.wasAsked(Move, child.ID, Span{0, t + time.Millisecond}) // t is truncated
	case highlander.ReasonFailed:
		return ran(func(r *Run) bool { return r.isFailure() || r.Ending == Returned && c.isTroubled(r.ID) })
	case highlander.ReasonUnhealthy:
		return ran(func(r *Run) bool { return r.Cause == highlander.ErrUnhealthy })
	case highlander.ReasonFinished:
		if p.Killed || c.outageOf(p, nearby) != nil { // the end has the time of its last renewal
			t += c.cluster.ttl()
		}
		return ran(func(r *Run) bool { return r.Ending == Returned || r.Ending == Failed })
	}
	return false
}

// folderReturns reports whether the successor of a killed embedded node joins at t. Its folder may have
// a save that no other node got, and the holder then releases the id so that the save is loaded.
func (c recordsRule) folderReturns(t time.Duration) bool {
	if c.cluster.Kind != Embedded {
		return false
	}

	previous := map[Host]*Process{}
	for _, p := range c.Processes {
		if old := previous[p.Host]; old != nil && old.Killed && (p.From-t).Abs() <= noticeTime {
			return true
		}
		previous[p.Host] = p
	}
	return false
}
