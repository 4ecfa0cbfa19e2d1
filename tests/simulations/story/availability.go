package story

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// availability has the spans in which some process was able to start a child: it was eligible and
// served the id, and neither an outage nor the lease of a dead node stood in its way.
type availability []Span

// deadline returns by when a child that is due at t must have started, or [Never].
func (a availability) deadline(t time.Duration) time.Duration { return a.deadlineAfter(t, 0) }

// deadlineAfter is like deadline, if one process has to hold the id for the time of wait first.
func (a availability) deadlineAfter(t, wait time.Duration) time.Duration {
	deadline := Never
	for _, s := range a {
		if by := max(t, s.From) + handOverTime + wait; by <= s.To {
			deadline = min(deadline, by)
		}
	}
	return deadline
}

func (a availability) covers(during Span) bool {
	return slices.ContainsFunc(a, func(s Span) bool { return s.covers(during) })
}

// without returns what is left after a gap is cut out.
func (a availability) without(gap Span) availability {
	var rest availability
	for _, s := range a {
		if s.From < gap.From {
			rest = append(rest, Span{s.From, min(s.To, gap.From-1)})
		}
		if s.To > gap.To {
			rest = append(rest, Span{max(s.From, gap.To+1), s.To})
		}
	}
	return rest
}

// availabilityOf returns when any process could start a child. A process pauses for up to backoff
// after each failure.
func (e *evidence) availabilityOf(child Child, backoff time.Duration, except *Process) availability {
	var all availability
	for _, p := range e.Processes {
		if p == except || !child.isEligible(p.Replica) {
			continue
		}
		own := e.connected(p)
		for _, unready := range p.Unready {
			own = own.without(unready.extended(lookInterval))
		}
		for _, u := range e.Unmounts {
			if child.checksEligibility() && u.Host == p.Host {
				own = own.without(u.extended(highlander.DefaultEligibilityInterval))
			}
		}
		for _, r := range e.runs[child.ID] {
			if backoff == 0 || r.Process != p || !r.isFailure() && r.Ending != Returned {
				continue
			}
			pause := Span{r.To, r.To + backoff}
			if e.outageOf(p, Span{r.To, r.To + noticeTime}) != nil { // the lease may not have been released yet
				pause.To += releaseTimeout
			}
			own = own.without(pause)
		}
		all = append(all, own...)
	}

	for _, gap := range e.takeOvers(child.ID) {
		all = all.without(gap)
	}
	return all
}

// failsCheck reports whether a process was on trial during a span, or its host failed the eligibility check in
// that span or in the interval of the check before it.
func (e *evidence) failsCheck(child Child, p *Process, during Span) bool {
	if p.isOnTrial(during) {
		return true
	}
	during.From -= highlander.DefaultEligibilityInterval
	return !child.isEligible(p.Replica) || child.checksEligibility() && e.isUnmounted(p.Host, during)
}

func (e *evidence) untilReconnected(o *Outage) Span { return o.extended(e.cluster.reconnectTime()) }

// takeOvers returns the spans in which an id may have been stuck with a holder or an heir that
// was gone. The journal does not say who was the heir, so every process counts.
func (e *evidence) takeOvers(id string) []Span {
	if e.cluster.Kind == Embedded {
		return e.embeddedTakeOvers(id)
	}

	var spans []Span
	for _, p := range e.Processes {
		if left, ok := e.sessionLeftBy(p, 0); ok {
			spans = append(spans, left)
		}
	}
	for _, o := range e.Outages {
		if o.Only != nil {
			expiry := e.expiryOf(o.Only, o.From+e.cluster.ttl()/4) // one more renewal may have arrived
			spans = append(spans, Span{o.From, min(expiry, e.untilReconnected(o).To)})
		}
	}
	for _, s := range e.SwitchOvers { // a node that does not answer keeps new leases paused for a TTL
		rollCall := s.extended(e.cluster.reconnectTime())
		if slices.ContainsFunc(spans, rollCall.overlaps) || len(e.deadRestingNodes(rollCall)) > 0 {
			spans = append(spans, rollCall.extended(e.cluster.ttl()))
		}
	}
	spans = append(spans, e.crowdRollCalls()...)
	for _, command := range e.Commands {
		if command.Verb == Expire && command.ID == id {
			spans = append(spans, command.Span)
		}
	}
	return spans
}

// sessionLeftBy returns how long the session of a process may have lasted, if the process is gone and
// could not end it. rest is the rest that the session states, or zero if an id names the session.
func (e *evidence) sessionLeftBy(p *Process, rest time.Duration) (left Span, ok bool) {
	if p.To == Never {
		return Span{}, false
	}
	if o := e.outageOf(p, Span{p.Stopping, p.To}); o != nil { // its last renewal may arrive when that ends
		return Span{p.Stopping, e.watchedBy(p, max(p.To, o.To), rest+e.cluster.ttl())}, true
	}
	if p.Killed {
		return Span{p.Stopping, e.watchedBy(p, p.To, rest+e.cluster.ttl())}, true
	}
	return Span{}, false
}

// embeddedTakeOvers is takeOvers for an embedded cluster, where the ids of a killed process move at once.
func (e *evidence) embeddedTakeOvers(id string) []Span {
	child := e.childOf(id)
	var spans []Span
	for _, p := range e.Processes {
		if p.Killed {
			spans = append(spans, Span{p.To, p.To})
		}
	}
	for _, s := range e.Silences {
		spans = append(spans, Span{s.From, e.lastContact(s) + silenceTime + child.shutdown()})
	}
	return spans
}

// lastContact returns the time from which the quorum counts its wait for a silent machine: see the rules
// Last contact and Witnesses in docs/design/embedded-protocol.md.
//
// A node that joins or ends on another machine cannot report its contacts, so it counts as a contact, unless the
// silent machine's leases are already known to have lapsed. That machine may be starved, and count the contact
// lapseTime late. Each contact postpones the lapse.
func (e *evidence) lastContact(s Silence) time.Duration {
	contact := s.From
	byStart := func(a, b NodeChange) int { return cmp.Compare(a.From, b.From) }
	for _, change := range slices.SortedFunc(slices.Values(e.NodeChanges), byStart) {
		isBeforeLapse := change.From <= min(contact+lapseTime+lapseCheckTime, s.To)
		if change.Machine != s.Machine && isBeforeLapse {
			contact = max(contact, change.To+lapseTime)
		}
	}
	return contact
}

// expiryOf returns by when another process has watched the session of a silent one for a whole TTL.
func (e *evidence) expiryOf(silent *Process, since time.Duration) time.Duration {
	return e.watchedBy(silent, since, e.cluster.ttl())
}

// watchedBy returns by when another process has watched the session of a silent one for some length of time.
func (e *evidence) watchedBy(silent *Process, since, length time.Duration) time.Duration {
	earliest := Never
	for _, p := range e.Processes {
		if p == silent || p.Stopping < since || !e.servesAny(p) {
			continue
		}
		for _, s := range e.connected(p) {
			if at := max(s.From, since) + length; at+noticeTime <= s.To {
				earliest = min(earliest, at)
			}
		}
	}
	return earliest
}

// servesAny reports whether a process waits for some id, and so watches the server.
func (e *evidence) servesAny(p *Process) bool {
	start := Span{p.From, p.From}
	servesCrontab := e.program.Crontab != nil && !e.isUnmounted(p.Host, start)
	return servesCrontab || slices.ContainsFunc(e.children, func(child Child) bool { return !e.failsCheck(child, p, start) })
}

// connected returns when a process served its ids and could reach the server.
func (e *evidence) connected(p *Process) availability {
	spans := availability{{p.From, min(p.Stopping, e.Quiet.To)}}
	for _, o := range e.Outages {
		if o.affects(p) {
			spans = spans.without(e.untilReconnected(o))
			// If p was cut off before, this may be its second drop-out, so it waits for a witness.
			if e.cluster.isServer() && e.cutsOf(p, o.From-1) > 0 {
				spans = spans.without(o.extended(witnessWait))
			}
		}
	}
	return spans
}

// outageOf returns the last outage that kept a process from the server during a span, or nil.
func (e *evidence) outageOf(p *Process, during Span) *Outage {
	for _, o := range slices.Backward(e.Outages) {
		if o.affects(p) && e.untilReconnected(o).overlaps(during) {
			return o
		}
	}
	return nil
}

// reportedBy returns by when the holder of a job must know what a process learned at t. It
// returns [Never] if the process may have taken that knowledge with it.
func (e *evidence) reportedBy(job Job, p *Process, t time.Duration) time.Duration {
	if p.Killed && p.To <= t+noticeTime {
		return Never
	}
	if e.outageOf(p, Span{t, t + noticeTime}) == nil {
		return t + noticeTime
	}

	available := e.availabilityOf(job.Child, 0, nil)
	for by := t + noticeTime; by < p.Stopping; {
		o := e.outageOf(p, Span{t, by})
		if e.untilReconnected(o).To < by {
			return by
		}
		by = available.deadline(e.untilReconnected(o).To) + handOverTime
	}
	return Never
}

// isCalm reports whether the cluster has had the time, during a span, to learn all that its nodes know.
func (e *evidence) isCalm(id string, during Span) bool {
	lag := e.cluster.ttl() + handOverTime
	inOutage := func(o *Outage) bool { return e.untilReconnected(o).extended(lag).overlaps(during) }
	inTakeOver := func(s Span) bool { return s.extended(handOverTime).overlaps(during) }
	return !slices.ContainsFunc(e.Outages, inOutage) && !slices.ContainsFunc(e.takeOvers(id), inTakeOver)
}

// wasCutOffTooLong reports whether an outage that lasted until about t may have cost a run its lease.
func (e *evidence) wasCutOffTooLong(child Child, r *Run, t time.Duration) bool {
	return slices.ContainsFunc(e.Outages, func(o *Outage) bool {
		survivable := e.cluster.survivableOutage(child)
		if (o.From - r.LeaseSince).Abs() <= noticeTime { // the holder's first renewal may still be on its way
			survivable = e.cluster.survivableOutageOfNewHolder(child)
		}
		suffered := min(o.To, t) - o.From
		return o.affects(r.Process) && e.untilReconnected(o).contains(t) && suffered > survivable
	})
}
