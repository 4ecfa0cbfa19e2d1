package leasing

import (
	"cmp"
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
	number    ClaimID
	id        *idState
	since     Instant
	inherited Instant // placement.Candidate.Inherited

	// Once it is granted.
	token        uint64    // never falls
	end          Instant   // zero while the lease is renewed with the session; see claimTable.setEnd
	began        time.Time // idValue.Since
	probationEnd Instant
	pinned       bool   // placement has to wait
	movedToken   uint64 // the token for which the child was last asked to move
	condition    highlander.Condition
	conditionAt  Instant // when the condition last changed
	lastMessage  message
	saves        uint64 // the number of its last checkpoint

	// Once it is lost. A lost lease has an end of its own, and is never renewed again.
	stopping bool // the child was told to stop
	lostAt   Instant
	cutOff   bool // the cause was that the server did not confirm a renewal
	extended bool // when it was lost or released, it lasted only because this node rode out an outage
}

// pin fails if the child has been asked to move.
func (c *claim) pin() bool {
	c.pinned = c.movedToken == 0
	return c.pinned
}

func (c *claim) unpin() { c.pinned = false }

// hasMoveDue reports whether the record asks for a move that the child has yet to hear of. A move by
// placement needs an heir, and waits while the lease is pinned.
func (c *claim) hasMoveDue() bool {
	id := c.id
	if !id.isMoving() || id.Move == c.movedToken {
		return false
	}
	return id.isMovingByOrder() || (!c.pinned && !isGone(id.heir))
}

func (c *claim) noteMoveDelivered() { c.movedToken = c.id.Move }

func (c *claim) nextSave() uint64 {
	c.saves++
	return c.saves
}

// claimTable has the claims of this node, and takes each from waiting through its lease to its release.
//
// Most leases end with the session. They share one end, so that a renewal costs the same for any
// number of leases. A lease gets an end of its own when it is lost, or while its record is damaged.
type claimTable struct {
	node     string             // Config.Name
	byNumber map[ClaimID]*claim // from Acquire to Release
	last     ClaimID

	sharedEnd Instant // the last Ready.LeasesEnd

	// renewing counts the leases whose claim.end is zero, by how long their child takes to stop. It has
	// no entry with a count of zero.
	renewing map[time.Duration]int
}

func newClaimTable(node string) claimTable {
	return claimTable{node: node, byNumber: map[ClaimID]*claim{}, renewing: map[time.Duration]int{}}
}

// add makes a claim that waits for an id.
func (t *claimTable) add(want Want, id *idState, now Instant) ClaimID {
	t.last++
	c := &claim{Want: want, since: now, number: t.last, id: id}
	t.byNumber[c.number] = c
	id.waiting = append(id.waiting, c)
	return c.number
}

// remove removes a claim that has no lease, or whose lease has ended. If it was granted, it stays with
// its id until the release is confirmed.
func (t *claimTable) remove(c *claim) (wasGranted bool) {
	delete(t.byNumber, c.number)
	id := c.id
	if i := slices.Index(id.waiting, c); i >= 0 {
		id.waiting = slices.Delete(id.waiting, i, i+1)
		return false
	}
	id.releasing = append(id.releasing, c)
	return true
}

func (t *claimTable) isHolding() bool { return len(t.renewing) > 0 }

func (t *claimTable) setSharedEnd(end Instant) { t.sharedEnd = end }

// Acquire makes a claim, which waits until Ready grants it.
func (n *Node) Acquire(want Want) ClaimID {
	if !n.HasSession() {
		n.beginSession()
	}
	if want.Placement.Spread {
		n.spreading.enable(n.now)
	}

	id := n.ids.getByName(want.ID, n.now)
	n.agenda.mark(id)
	return n.claims.add(want, id, n.now)
}

// Release ends a claim. If it was granted, its child must have returned, and Ready.Released
// will confirm the release.
func (n *Node) Release(number ClaimID) {
	c := n.claims.byNumber[number]
	if c == nil {
		return
	}
	if c.id.lease == c {
		n.endLease(c.id)
	}
	if wasGranted := n.claims.remove(c); wasGranted && !c.stopping {
		n.validity.awaitRelease(number)
	}
	n.agenda.mark(c.id)
}

// grant begins the lease of the first claim that waits for an id.
func (t *claimTable) grant(id *idState, now Instant) Lease {
	c := id.waiting[0]
	id.waiting = slices.Delete(id.waiting, 0, 1)
	id.lease = c
	id.useToken(id.Token)
	c.token = id.Token
	c.began = id.Since
	c.probationEnd = now.Add(id.History.probation())
	t.countRenewing(c.StopWithin, +1)
	return Lease{Claim: c.number, Token: c.token, Failure: id.Failure.parse(), WasForgotten: c.token == id.returnToken}
}

// endLease ends the lease of an id, if there is one.
func (n *Node) endLease(id *idState) {
	if c := id.lease; c != nil {
		end := n.claims.end(c, &n.validity, n.clock)
		n.spreading.noteLeaseEnd(c, end, n.now)
	}
}

// end ends a lease, and keeps with its id what the record has to say of it.
func (t *claimTable) end(c *claim, v *validity, clock clock) highlander.LeaseEnd {
	t.setEnd(c, t.leaseEnd(c))
	if !c.stopping {
		c.extended = v.isExtended()
	}

	id, end := c.id, highlander.LeaseEnd{Time: clock.timeOfDay(), Node: t.node, Reason: c.endReason()}
	id.lease = nil
	id.ended = &endedLease{token: c.token, at: clock.now, lostAt: c.lostAt, began: c.began, end: end, condition: c.condition, extended: c.extended}
	if c.stopping || v.isServerAway(clock.now) { // another node may have recorded a guess at this end
		id.lost = id.ended
	}
	return end
}

// leaseEnd returns the end of a lease as the driver knows it.
func (t *claimTable) leaseEnd(c *claim) Instant { return cmp.Or(c.end, t.sharedEnd) }

// setEnd gives a lease an end of its own, or with zero the shared end.
func (t *claimTable) setEnd(c *claim, end Instant) {
	if c.end == 0 {
		t.countRenewing(c.StopWithin, -1)
	}
	c.end = end
	if c.end == 0 {
		t.countRenewing(c.StopWithin, +1)
	}
}

// detach keeps further renewals from extending a lease.
func (t *claimTable) detach(c *claim) Lease {
	t.setEnd(c, t.sharedEnd)
	return Lease{Claim: c.number, Token: c.token, End: c.end}
}

// attach lets renewals extend a lease whose record was restored, and adopts the record's new token.
func (t *claimTable) attach(c *claim) Lease {
	t.setEnd(c, 0)
	c.token = max(c.token, c.id.usedToken, c.id.Token)
	c.id.useToken(c.token)
	return Lease{Claim: c.number, Token: c.token}
}

// stopAt returns when a child has to be told to stop, if its lease ends at end.
func stopAt(end Instant, stopWithin time.Duration) Instant {
	return end.Add(-stopWithin - StopMargin)
}

// updateLease renews the lease of an id while the record names this node, and tells the child to
// stop when the lease is lost.
func (n *Node) updateLease(id *idState) Instant {
	c, self := id.lease, n.own.current
	switch {
	case c == nil:
		return Never
	case c.stopping:
		return n.awaitStop(id)
	case id.namesHolder(self):
		return n.renewLease(id)
	case id.holder != self && id.Token > max(c.token, id.usedToken):
		n.ready.Lost = append(n.ready.Lost, n.claims.concede(c, &n.validity, n.now))
		return n.awaitStop(id)
	}

	// Valid: the record was deleted, damaged or set back. Until it is restored, the lease is not renewed.
	if c.end == 0 {
		n.ready.Updated = append(n.ready.Updated, n.claims.detach(c))
	}
	if at := stopAt(c.end, c.StopWithin); n.now < at {
		return at
	}
	n.ready.Lost = append(n.ready.Lost, n.claims.expire(c, &n.validity, n.now))
	return n.awaitStop(id)
}

// renewLease ties a lease to the session, and passes on a new token, a message or a request to move.
func (n *Node) renewLease(id *idState) Instant {
	c := id.lease
	if c.end != 0 || id.Token > c.token {
		n.ready.Updated = append(n.ready.Updated, n.claims.attach(c))
	}
	if message, isNew := c.takeMessage(); isNew {
		n.ready.Messages = append(n.ready.Messages, message)
	}
	next := n.deliverMove(id)

	if n.now >= stopAt(n.validity.end(), c.StopWithin) {
		n.ready.Lost = append(n.ready.Lost, n.claims.expire(c, &n.validity, n.now))
	}
	return next
}

// expire gives up a lease that was not renewed in time.
func (t *claimTable) expire(c *claim, v *validity, now Instant) Loss {
	t.lose(c, cmp.Or(c.end, v.end()), v, now)

	// A node that notices the loss late was frozen, so the history must not blame the server.
	const maxDelay = time.Second
	c.cutOff = now.Sub(stopAt(c.end, c.StopWithin)) < maxDelay
	return Loss{Claim: c.number, End: c.end}
}

// concede gives up a lease that another node has ended. The next child may be running already, so
// this child has to stop at once. After riding out an outage the overlap is expected, and the child
// gets its time to stop.
func (t *claimTable) concede(c *claim, v *validity, now Instant) Loss {
	t.lose(c, t.leaseEnd(c), v, now)
	if c.extended {
		c.cutOff = true
		return Loss{Claim: c.number, End: c.end, Conflict: true}
	}
	return Loss{Claim: c.number, End: now, Conflict: true}
}

func (t *claimTable) lose(c *claim, end Instant, v *validity, now Instant) {
	t.setEnd(c, end)
	c.stopping, c.lostAt, c.extended = true, now, v.isExtended()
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
	id.dropReleasing(func(c *claim) bool {
		if n.own.includes(id.holder) && id.Token <= c.token {
			return false
		}
		n.validity.confirmRelease(c.number)
		n.ready.Released = append(n.ready.Released, c.number)
		return true
	})
}

// dropReleasing drops the released claims for which confirm returns true.
func (q *idClaims) dropReleasing(confirm func(*claim) bool) {
	q.releasing = slices.DeleteFunc(q.releasing, confirm)
}
