package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// claimTable holds this node's claims, and moves each from waiting to holding to released.
//
// Normally a lease ends when the session does. All such leases share one end time, so the cost of a renewal
// does not depend on the number of leases. A lease gets a fixed end of its own (claim.ownEnd) when it is
// lost, or while the id's record is damaged.
type claimTable struct {
	node     string             // Config.Name
	byNumber map[ClaimID]*claim // the claims for which Release has not been called yet
	last     ClaimID

	sharedEnd Instant // the end of all leases without an ownEnd, as last reported in Ready.LeasesEnd

	// renewing maps each value of Want.StopWithin to the number of leases that use that value and end at
	// sharedEnd. It never contains a count of zero.
	renewing map[time.Duration]int
}

// idClaims holds this node's claims for one id. It is embedded in idState, but belongs to the claimTable. A
// claim passes through the first three fields in order, and is in at most one of them at a time.
type idClaims struct {
	waiting   []*claim // in call order; the first gets the next lease
	lease     *claim   // the claim whose child is running or stopping; nil if there is none
	releasing []*claim // claims that were released, until the id's record no longer shows their lease

	// The field ended describes this node's last lease of the id. It is kept until the id's record shows a
	// higher token.
	ended *endedLease

	// The field lost describes this node's last lease of the id that was lost or that ended during an outage.
	// It is kept until Node.amendHistory has corrected the lease's entry in the id's history.
	lost *endedLease
}

// endedLease describes a lease that has ended on this node. The node keeps it in order to write the outcome
// to the id's record.
type endedLease struct {
	token     uint64
	at        Instant
	lostAt    Instant   // when the lease was lost; zero if it was released normally
	began     time.Time // when the lease began: see claim.began
	end       highlander.LeaseEnd
	condition highlander.Condition
	extended  bool // rule Ride out was extending the lease when it was lost or released
}

// noteSuccessor records an overlap for the history if the next lease of the id began while this lease was
// still riding out an outage. In that case two children ran at once.
func (e *endedLease) noteSuccessor(nextBegan time.Time) {
	if e.extended && nextBegan.Before(e.end.Time) && e.end.OverlapSince.IsZero() {
		e.end.OverlapSince = nextBegan
	}
}

func newClaimTable(node string) claimTable {
	return claimTable{node: node, byNumber: map[ClaimID]*claim{}, renewing: map[time.Duration]int{}}
}

// add creates a claim and appends it to the claims that wait for the id.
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

// detach fixes the end of a lease at its current value, so that further renewals of the session do not extend
// it.
func (t *claimTable) detach(c *claim) Lease {
	t.setOwnEnd(c, t.sharedEnd)
	return Lease{Claim: c.number, Token: c.token, End: c.ownEnd}
}

// attach undoes detach once the id's record is restored: renewals of the session extend the lease again. The
// lease also adopts the record's token, because a record is restored with a higher token.
func (t *claimTable) attach(c *claim) Lease {
	t.setOwnEnd(c, 0)
	c.token = max(c.token, c.id.usedToken, c.id.Token)
	c.id.useToken(c.token)
	return Lease{Claim: c.number, Token: c.token}
}

// expire marks a lease as lost because it was not renewed in time.
func (t *claimTable) expire(c *claim, v *validity, now Instant) Loss {
	t.lose(c, cmp.Or(c.ownEnd, v.end()), v, now)

	// Normally expire is called as soon as the child must be told to stop. If the call is more than maxDelay
	// late, this process was frozen, so the history must not report a lost connection to the server.
	const maxDelay = time.Second
	c.disconnected = now.Sub(stopAt(c.ownEnd, c.StopWithin)) < maxDelay
	return Loss{Claim: c.number, End: c.ownEnd}
}

// concede marks a lease as lost because another node has taken the id or expired this node's session. The
// next child may already be running, so the returned Loss stops this child at once. The exception is a lease
// that was riding out an outage: there the overlap is expected, and the child gets its normal time to stop.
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

// end ends a lease, and saves its outcome in idClaims.ended for a later write to the id's record.
func (t *claimTable) end(c *claim, v *validity, clock clock) highlander.LeaseEnd {
	t.setOwnEnd(c, t.leaseEnd(c))
	if !c.stopping {
		c.extended = v.isExtended()
	}

	id, end := c.id, highlander.LeaseEnd{Time: clock.timeOfDay(), Node: t.node, Reason: c.endReason()}
	id.lease = nil
	id.ended = &endedLease{token: c.token, at: clock.now, lostAt: c.lostAt, began: c.began, end: end, condition: c.condition, extended: c.extended}

	// Another node may have taken the id and written a guess about this lease's end to the history. Keep the
	// true end, so that Node.amendHistory can correct the guess.
	if c.stopping || v.isServerUnreachable(clock.now) {
		id.lost = id.ended
	}
	return end
}

// remove removes a claim that is still waiting or whose lease has ended. A claim that was granted moves to
// idClaims.releasing until its release is confirmed.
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

// leaseEnd returns the end of a lease as it was last reported to the driver.
func (t *claimTable) leaseEnd(c *claim) Instant { return cmp.Or(c.ownEnd, t.sharedEnd) }

// firstStopAt returns the earliest time at which a child must be told to stop. It considers the leases that
// are renewed with the session, and assumes that they end at the given instant.
func (t *claimTable) firstStopAt(end Instant) Instant {
	first := Never
	for stopWithin := range t.renewing {
		first = min(first, stopAt(end, stopWithin))
	}
	return first
}

// stopAt returns when a child must be told to stop, so that it has stopped before its lease ends. stopWithin
// is the time that the child needs to stop.
func stopAt(end Instant, stopWithin time.Duration) Instant {
	return end.Add(-stopWithin - StopMargin)
}

func (t *claimTable) setSharedEnd(end Instant) { t.sharedEnd = end }

// setOwnEnd gives a lease a fixed end, or makes it use sharedEnd again if end is zero. It keeps t.renewing up
// to date.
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

// isWaiting reports whether a claim is waiting for the id and this node has no lease of the id.
func (q *idClaims) isWaiting() bool { return len(q.waiting) > 0 && q.lease == nil }

// forgetEndedBefore clears q.ended if token, which comes from the id's record, is higher than the token of
// the ended lease.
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
