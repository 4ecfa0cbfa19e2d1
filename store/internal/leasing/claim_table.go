package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// claimTable has the claims of this node, and takes each from waiting through its lease to its release.
//
// Most leases end with the session. They share one end, so that a renewal costs the same for any
// number of leases. A lease gets an end of its own when it is lost, or while its record is damaged.
type claimTable struct {
	node     string             // Config.Name
	byNumber map[ClaimID]*claim // from Acquire to Release
	last     ClaimID

	sharedEnd Instant // the last Ready.LeasesEnd

	// renewing counts the leases whose claim.ownEnd is zero, by how long their child takes to stop. It has
	// no entry with a count of zero.
	renewing map[time.Duration]int
}

// idClaims is the share of the claimTable that is kept with one id. A claim is in at most one of
// waiting, lease and releasing, and passes through them in that order.
type idClaims struct {
	waiting   []*claim // the first is next
	lease     *claim   // holds the id, or is stopping; nil if there is none
	releasing []*claim // their children have returned, and the record may still show their lease

	ended *endedLease // the last lease, until the record has a higher token
	lost  *endedLease // the last lease that was lost, or ended in an outage, until the history has its end
}

// endedLease is what the release of a lease adds to the record.
type endedLease struct {
	token     uint64
	at        Instant
	lostAt    Instant   // zero unless it was lost
	began     time.Time // idValue.Since of the lease
	end       highlander.LeaseEnd
	condition highlander.Condition
	extended  bool // claim.extended
}

// noteSuccessor notes the overlap if another lease began while this lease rode out an outage.
func (e *endedLease) noteSuccessor(since time.Time) {
	if e.extended && since.Before(e.end.Time) && e.end.OverlapSince.IsZero() {
		e.end.OverlapSince = since
	}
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
	return Lease{Claim: c.number, Token: c.token, Failure: id.Failure.parse(), WasForgotten: c.token == id.tokenAfterForget}
}

// detach keeps further renewals from extending a lease.
func (t *claimTable) detach(c *claim) Lease {
	t.setOwnEnd(c, t.sharedEnd)
	return Lease{Claim: c.number, Token: c.token, End: c.ownEnd}
}

// attach lets renewals extend a lease whose record was restored, and adopts the record's new token.
func (t *claimTable) attach(c *claim) Lease {
	t.setOwnEnd(c, 0)
	c.token = max(c.token, c.id.usedToken, c.id.Token)
	c.id.useToken(c.token)
	return Lease{Claim: c.number, Token: c.token}
}

// expire gives up a lease that was not renewed in time.
func (t *claimTable) expire(c *claim, v *validity, now Instant) Loss {
	t.lose(c, cmp.Or(c.ownEnd, v.end()), v, now)

	// A node that notices the loss late was frozen, so the history must not blame the server.
	const maxDelay = time.Second
	c.disconnected = now.Sub(stopAt(c.ownEnd, c.StopWithin)) < maxDelay
	return Loss{Claim: c.number, End: c.ownEnd}
}

// concede gives up a lease that another node has ended. The next child may be running already, so
// this child has to stop at once. After riding out an outage the overlap is expected, and the child
// gets its time to stop.
func (t *claimTable) concede(c *claim, v *validity, now Instant) Loss {
	t.lose(c, t.leaseEnd(c), v, now)
	if c.extended {
		c.disconnected = true
		return Loss{Claim: c.number, End: c.ownEnd, Conflict: true}
	}
	return Loss{Claim: c.number, End: now, Conflict: true}
}

func (t *claimTable) lose(c *claim, end Instant, v *validity, now Instant) {
	t.setOwnEnd(c, end)
	c.stopping, c.lostAt, c.extended = true, now, v.isExtended()
}

// end ends a lease, and keeps with its id what the record has to say of it.
func (t *claimTable) end(c *claim, v *validity, clock clock) highlander.LeaseEnd {
	t.setOwnEnd(c, t.leaseEnd(c))
	if !c.stopping {
		c.extended = v.isExtended()
	}

	id, end := c.id, highlander.LeaseEnd{Time: clock.timeOfDay(), Node: t.node, Reason: c.endReason()}
	id.lease = nil
	id.ended = &endedLease{token: c.token, at: clock.now, lostAt: c.lostAt, began: c.began, end: end, condition: c.condition, extended: c.extended}
	if c.stopping || v.isServerUnreachable(clock.now) { // another node may have recorded a guess at this end
		id.lost = id.ended
	}
	return end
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

// leaseEnd returns the end of a lease as the driver knows it.
func (t *claimTable) leaseEnd(c *claim) Instant { return cmp.Or(c.ownEnd, t.sharedEnd) }

// firstStopAt returns when the first child has to be told to stop, if the session ends at end.
func (t *claimTable) firstStopAt(end Instant) Instant {
	first := Never
	for stopWithin := range t.renewing {
		first = min(first, stopAt(end, stopWithin))
	}
	return first
}

// stopAt returns when a child has to be told to stop, if its lease ends at end.
func stopAt(end Instant, stopWithin time.Duration) Instant {
	return end.Add(-stopWithin - StopMargin)
}

func (t *claimTable) setSharedEnd(end Instant) { t.sharedEnd = end }

// setOwnEnd gives a lease an end of its own, or with zero the shared end.
func (t *claimTable) setOwnEnd(c *claim, end Instant) {
	if c.ownEnd == 0 {
		t.countRenewing(c.StopWithin, -1)
	}
	c.ownEnd = end
	if c.ownEnd == 0 {
		t.countRenewing(c.StopWithin, +1)
	}
}

func (t *claimTable) countRenewing(stopWithin time.Duration, delta int) {
	addCount(t.renewing, stopWithin, delta)
}

// isWaiting reports whether a claim waits, and no child of the id runs here.
func (q *idClaims) isWaiting() bool { return len(q.waiting) > 0 && q.lease == nil }

// forgetEndedBefore drops the ended lease once the record has a higher token.
func (q *idClaims) forgetEndedBefore(token uint64) {
	if q.ended != nil && q.ended.token < token {
		q.ended = nil
	}
}

func (q *idClaims) forgetLost() { q.lost = nil }

func (q *idClaims) dropWaiting() { q.waiting = nil }

// dropReleasing drops the released claims for which confirm returns true.
func (q *idClaims) dropReleasing(confirm func(*claim) bool) {
	q.releasing = slices.DeleteFunc(q.releasing, confirm)
}
