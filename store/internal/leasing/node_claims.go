package leasing

import (
	"encoding/base64"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

// Acquire creates a claim for an id. The claim waits until Ready.Granted reports its lease.
func (n *Node) Acquire(want Want) ClaimID {
	n.Join()
	if want.Placement.Spread {
		n.spreading.enable(n.now)
	}

	id := n.ids.getByName(want.ID, n.now)
	n.agenda.mark(id)
	return n.claims.add(want, id, n.now)
}

// Release ends a claim. If the claim was granted, its child must have returned, and Ready.Released will
// report when the release is stored.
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

// SetCondition records the condition of a lease's child, such as failed or finished. The node later copies it
// to the id's record.
func (n *Node) SetCondition(number ClaimID, condition highlander.Condition) {
	if c := n.claims.byNumber[number]; c != nil && c.condition != condition {
		c.setCondition(condition, n.now)
		n.agenda.mark(c.id)
	}
}

// Pin keeps placement from moving the lease of a granted claim until Unpin. It returns false if the child has
// already been asked to move. See [hooks.Pinner].
func (n *Node) Pin(number ClaimID) bool {
	c := n.claims.byNumber[number]
	if c == nil || c.id.lease != c {
		return true // the claim holds no lease, so there is nothing that could move
	}
	if c.id.namesHolder(n.own.current) {
		// Deliver a pending move first. A scheduled job pins its lease during each run. If one run follows
		// another without a gap, the job could otherwise postpone the move forever.
		n.deliverMove(c.id)
	}
	return c.pin()
}

// Unpin lets placement move the lease of a granted claim again.
func (n *Node) Unpin(number ClaimID) {
	if c := n.claims.byNumber[number]; c != nil {
		c.unpin()
		n.agenda.mark(c.id)
	}
}

// Save starts to save a checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Save(number ClaimID, slot hooks.Slot, data []byte) OperationID {
	return n.startOperation(number, slot, &operation{isSave: true, data: base64.StdEncoding.EncodeToString(data)})
}

// Load starts to load a checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Load(number ClaimID, slot hooks.Slot) OperationID {
	return n.startOperation(number, slot, &operation{})
}

func (n *Node) startOperation(number ClaimID, slot hooks.Slot, op *operation) OperationID {
	n.lastOperation++
	op.number = n.lastOperation
	op.claim = n.claims.byNumber[number]
	if op.claim == nil {
		n.ready.Completed = append(n.ready.Completed, Completion{Operation: op.number, Err: highlander.ErrLeaseLost})
		return op.number
	}

	op.mayBeStale = n.validity.isExtended() || op.claim.extended
	id := op.claim.id
	id.checkpoint(slot, n.now).start(op)
	n.agenda.mark(id)
	return op.number
}

// Abandon cancels a Save or Load whose caller no longer waits for it. An abandoned Save may still be stored,
// but never overwrites a later Save.
func (n *Node) Abandon(number ClaimID, abandoned OperationID) {
	holder := n.claims.byNumber[number]
	if holder == nil {
		return
	}
	for _, c := range holder.id.checkpoints {
		if c != nil {
			c.abandon(abandoned)
		}
	}
	n.agenda.mark(holder.id)
}

// updateLease compares this node's lease of an id with the id's record. It keeps the lease renewed while the
// record names this node as the holder, and tells the child to stop when the lease is lost. It returns the time
// of the next check.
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

	// The record was deleted, damaged or reverted to an older value. Until the record is restored, the lease
	// keeps its current end, and renewals of the session do not extend it.
	if c.ownEnd == 0 {
		n.ready.Updated = append(n.ready.Updated, n.claims.detach(c))
	}
	if at := stopAt(c.ownEnd, c.StopWithin); n.now < at {
		return at
	}
	n.ready.Lost = append(n.ready.Lost, n.claims.expire(c, &n.validity, n.now))
	return n.awaitStop(id)
}

// renewLease handles a lease whose record names this node as the holder. It lets renewals of the session
// extend the lease, and reports any new token, message or move request to the driver.
func (n *Node) renewLease(id *idState) Instant {
	c := id.lease
	if c.ownEnd != 0 || id.Token > c.token {
		n.ready.Updated = append(n.ready.Updated, n.claims.attach(c))
	}
	if message, isNew := c.takeMessage(); isNew {
		n.ready.Messages = append(n.ready.Messages, message)
	}
	next := n.deliverMove(id)

	// If no renewal was confirmed in time, tell the child to stop, so that it returns before the lease ends.
	// Also stop it if the peers may have left for a new primary (rule Stay together).
	if n.now >= stopAt(n.validity.end(), c.StopWithin) || n.absentees.isLeftBehind {
		n.ready.Lost = append(n.ready.Lost, n.claims.expire(c, &n.validity, n.now))
	}
	return next
}

// deliverMove passes a move request from the id's record to the driver, which then stops the child. Each
// request is delivered once. Delivery is postponed while the next lease cannot begin. Otherwise the child
// would stop, and no other child could take over.
func (n *Node) deliverMove(id *idState) Instant {
	c := id.lease
	switch pausedUntil := max(n.pause.until, id.pausedUntil); {
	case !c.hasMoveDue(n.now):
	case n.now < pausedUntil:
		return pausedUntil
	case !isGone(id.heir) && id.heir.RollCall.Until != 0:
		// Wait, because the heir cannot begin a lease until its roll call has ended.
	case !isGone(id.heir) && id.heir.announcesRest():
		// Wait, because a resting heir may have died unnoticed. A live node stops resting as soon as it sees
		// that it is the heir, and announces that in a renewal.
	case n.validity.isServerUnreachable(n.now):
		n.agenda.awaitRenewal(id)
	default:
		c.noteMoveDelivered()
		n.ready.Moved = append(n.ready.Moved, c.number)
	}
	return Never
}

// awaitStop handles a lease whose child was told to stop. While the record names this node as the holder, the
// lease stays in id.lease until the child returns and the driver calls Release. Otherwise awaitStop ends the
// lease when it expires, even if the child has not returned yet.
func (n *Node) awaitStop(id *idState) Instant {
	if id.holder == n.own.current {
		return Never
	}
	if end := id.lease.ownEnd; n.now < end {
		return end
	}
	n.endLease(id)
	return Never
}

// SetServerCause sets why the server does not serve this node. The cause is "" if the server returns some
// other error. It is recorded for leases that run out, and decides how often the node probes in an outage.
func (n *Node) SetServerCause(cause servererr.Cause) {
	if n.claims.serverCause = cause; cause == servererr.Locked {
		n.outage.noteLock(n.now)
	}
}

// endLease ends this node's lease of an id, if it holds one.
func (n *Node) endLease(id *idState) {
	if c := id.lease; c != nil {
		end := n.claims.end(c, &n.validity, n.clock)
		n.spreading.noteLeaseEnd(c, end, n.now)
	}
}

// confirmReleases adds a released claim to Ready.Released once the id's record no longer shows the claim's
// lease.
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

// updateCheckpoints reports the finished Saves and Loads of an id, and queues the write for the next pending
// operation. If no operation is pending, it restores any checkpoint that the server has lost. It returns the time
// of the next check.
func (n *Node) updateCheckpoints(id *idState) Instant {
	next := Never
	for _, c := range id.checkpoints {
		if c == nil {
			continue
		}
		n.ready.Completed = c.complete(n.ready.Completed, n.now)

		switch {
		case len(c.operations) > 0:
			retryAt, _ := n.write(&c.stored, n.now, Record{checkpoint: c.nextValue()})
			next = min(next, retryAt, id.lease.expiry())
		case c.isLost():
			turn := n.sessions.turn(&c.stored, n.own.current, id.holder, 0) + n.restingCrowd().turn(c.hash^n.own.current.hash)
			retryAt, _ := n.write(&c.stored, c.restoreAt(turn, n.now), Record{checkpoint: c.newest})
			next = min(next, retryAt)
		}
	}
	return next
}
