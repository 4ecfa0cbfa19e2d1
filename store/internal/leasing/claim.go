package leasing

import (
	"slices"
	"time"

	"highlander"
)

// ClaimID identifies a call of Acquire on one node.
type ClaimID uint64

// Want is what a claim asks for.
type Want struct {
	Placement  highlander.Placement
	ID         string
	Meta       string
	StopWithin time.Duration
}

// claim waits for the lease of an id, and then holds it.
type claim struct {
	Want
	since     Instant
	inherited Instant // placement.Candidate.Inherited
	number    ClaimID
	id        *idState

	// Once it is granted.
	token       uint64
	end         Instant   // zero while the lease is renewed with the session
	began       time.Time // idValue.Since
	stopping    bool      // the child was told to stop
	lostAt      Instant   // when
	cutOff      bool      // because the server did not confirm a renewal
	extended    bool      // at that time or at its release, it lasted only because this node rode out an outage
	pinned      bool      // placement has to wait
	countsFrom  Instant   // the end of its probation
	movedToken  uint64    // the token for which the child was last asked to move
	condition   highlander.Condition
	conditionAt Instant // when it last changed
	lastMessage message
	saves       uint64 // the number of its last checkpoint
}

// Acquire makes a claim, which waits until Ready grants it.
func (n *Node) Acquire(want Want) ClaimID {
	if n.own.current == nil {
		n.beginSession()
	}

	id := n.idState(idKey(want.ID))
	id.name = want.ID
	n.lastClaim++
	c := &claim{Want: want, since: n.now, number: n.lastClaim, id: id}
	n.claims[c.number] = c
	id.waiting = append(id.waiting, c)
	if want.Placement.Spread {
		n.spreading.wanted = true
		n.markSpreadChanged()
	}
	n.agenda.mark(id)
	return c.number
}

// Release ends a claim. If it was granted, its child must have returned, and Ready.Released
// will confirm the release.
func (n *Node) Release(number ClaimID) {
	c := n.claims[number]
	if c == nil {
		return
	}
	delete(n.claims, number)

	id := c.id
	n.agenda.mark(id)
	if i := slices.Index(id.waiting, c); i >= 0 {
		id.waiting = slices.Delete(id.waiting, i, i+1)
		return
	}
	if id.lease == c {
		n.endLease(id)
	}
	if !c.stopping {
		n.validity.awaitRelease(number)
	}
	id.releasing = append(id.releasing, c)
}

// beginLease grants the id to the first claim that waits.
func (n *Node) beginLease(id *idState) {
	c := id.waiting[0]
	id.waiting = slices.Delete(id.waiting, 0, 1)
	id.lease = c
	id.usedToken = id.Token
	c.token = id.Token
	c.began = id.Since
	c.countsFrom = n.now.Add(id.History.probation())
	n.agenda.countRenewing(c.StopWithin, +1)
	n.ready.Granted = append(n.ready.Granted, Lease{Claim: c.number, Token: c.token, Failure: id.Failure.parse(), WasForgotten: c.token == id.returnToken})
}

func (n *Node) endLease(id *idState) {
	if c := id.lease; c != nil {
		n.setLeaseEnd(c, n.leaseEnd(c))
		id.lease = nil
		if !c.stopping {
			c.extended = n.validity.isExtended()
		}
		id.ended = &endedLease{token: c.token, at: n.now, lostAt: c.lostAt, began: c.began, end: n.ownEnd(c), condition: c.condition, extended: c.extended}
		if c.stopping || n.validity.isServerAway(n.now) { // another node may have recorded its own guess
			id.lost = id.ended
		}
		n.failedMoves.NoteEnd(c.Placement, id.ended.end, id.History.ends, n.now)
	}
}

// leaseEnd returns the end of a lease as the driver knows it.
func (n *Node) leaseEnd(c *claim) Instant {
	if c.end == 0 {
		return n.leasesEnd
	}
	return c.end
}

// setLeaseEnd gives a lease an end of its own, or with zero that of the session.
func (n *Node) setLeaseEnd(c *claim, end Instant) {
	if c.end == 0 {
		n.agenda.countRenewing(c.StopWithin, -1)
	}
	c.end = end
	if c.end == 0 {
		n.agenda.countRenewing(c.StopWithin, +1)
	}
}

// stopAt returns when a child has to be told to stop, if its lease ends at end.
func stopAt(end Instant, stopWithin time.Duration) Instant {
	return end.Add(-stopWithin - StopMargin)
}

// updateLease renews the lease of an id while the record names this node, and tells the child to
// stop when the lease is lost. It returns when to look again.
func (n *Node) updateLease(id *idState) Instant {
	c := id.lease
	switch {
	case c == nil:
		return Never
	case c.stopping:
		return n.awaitStop(id)
	case n.isNamedHolder(id):
		return n.renewLease(id)
	}

	if id.holder != n.own.current && id.Token > max(c.token, id.usedToken) {
		n.loseLease(c, n.leaseEnd(c), true)
		return n.awaitStop(id)
	}

	// Valid: the record was deleted, damaged or set back. Until it is restored, the lease is not renewed.
	if c.end == 0 {
		n.setLeaseEnd(c, n.leasesEnd)
		n.ready.Updated = append(n.ready.Updated, Lease{Claim: c.number, Token: c.token, End: c.end})
	}
	if at := stopAt(c.end, c.StopWithin); n.now < at {
		return at
	}
	c.cutOff = n.isCutOff(c.end, c)
	n.loseLease(c, c.end, false)
	return n.awaitStop(id)
}

// renewLease ties a lease to the session, and passes on a new token or a request to move.
func (n *Node) renewLease(id *idState) Instant {
	c := id.lease
	if c.end != 0 || id.Token > c.token {
		n.setLeaseEnd(c, 0)
		c.token = max(c.token, id.usedToken, id.Token)
		id.usedToken = c.token
		n.ready.Updated = append(n.ready.Updated, Lease{Claim: c.number, Token: c.token})
	}

	n.deliverMessage(id)
	next := n.deliverMove(id)

	if n.now >= stopAt(n.validity.end(), c.StopWithin) {
		c.cutOff = n.isCutOff(n.validity.end(), c)
		n.loseLease(c, n.validity.end(), false)
	}
	return next
}

func (n *Node) loseLease(c *claim, end Instant, conflict bool) {
	n.setLeaseEnd(c, end)
	c.stopping, c.lostAt, c.extended = true, n.now, n.validity.isExtended()

	// The next child may be running already. After riding out that is expected, and this one gets its
	// time to stop.
	switch {
	case conflict && c.extended:
		c.cutOff = true
	case conflict:
		end = n.now
	}
	n.ready.Lost = append(n.ready.Lost, Loss{Claim: c.number, End: end, Conflict: conflict})
}

// awaitStop lets a child that was told to stop keep the id until it has returned, unless its
// lease has run out and the record names another holder.
func (n *Node) awaitStop(id *idState) Instant {
	if id.holder == n.own.current {
		return Never
	}
	if end := id.lease.end; n.now < end {
		return end
	}
	n.endLease(id)
	return Never
}

// confirmReleases reports the released claims whose lease the record no longer shows.
func (n *Node) confirmReleases(id *idState) {
	id.releasing = slices.DeleteFunc(id.releasing, func(c *claim) bool {
		if n.own.includes(id.holder) && id.Token <= c.token {
			return false
		}
		n.validity.confirmRelease(c.number)
		n.ready.Released = append(n.ready.Released, c.number)
		return true
	})
}
