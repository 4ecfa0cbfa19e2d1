package leasing

import (
	"encoding/base64"

	"highlander"
	"highlander/internal/hooks"
)

// Acquire makes a claim, which waits until Ready grants it.
func (n *Node) Acquire(want Want) ClaimID {
	n.Join()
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

// SetCondition sets how the child of a lease is doing.
func (n *Node) SetCondition(number ClaimID, condition highlander.Condition) {
	if c := n.claims.byNumber[number]; c != nil && c.condition != condition {
		c.setCondition(condition, n.now)
		n.agenda.mark(c.id)
	}
}

// Pin implements hooks.Pinner for a granted claim.
func (n *Node) Pin(number ClaimID) bool {
	c := n.claims.byNumber[number]
	if c == nil || c.id.lease != c {
		return true // there is nothing left to move
	}
	if c.id.namesHolder(n.own.current) {
		n.deliverMove(c.id) // otherwise one run after another could postpone a move for ever
	}
	return c.pin()
}

// Unpin implements hooks.Pinner for a granted claim.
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

// Abandon drops an operation whose caller has given up. A Save may still take effect, but not
// after a later one.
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
	if c.ownEnd == 0 {
		n.ready.Updated = append(n.ready.Updated, n.claims.detach(c))
	}
	if at := stopAt(c.ownEnd, c.StopWithin); n.now < at {
		return at
	}
	n.ready.Lost = append(n.ready.Lost, n.claims.expire(c, &n.validity, n.now))
	return n.awaitStop(id)
}

// renewLease ties a lease to the session, and passes on a new token, a message or a request to move.
func (n *Node) renewLease(id *idState) Instant {
	c := id.lease
	if c.ownEnd != 0 || id.Token > c.token {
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

// deliverMove passes a request to move on to the holder, once. It holds the request back while the
// next lease could not begin, as no child would run meanwhile.
func (n *Node) deliverMove(id *idState) Instant {
	c := id.lease
	switch pausedUntil := max(n.pause.until, id.pausedUntil); {
	case !c.hasMoveDue():
	case n.now < pausedUntil:
		return pausedUntil
	case !isGone(id.heir) && id.heir.RollCall.Until != 0: // the heir is paused by a loss that only it has noticed
	case !isGone(id.heir) && id.heir.announcesRest(): // it may have died long ago; if not, it renews at once
	case n.validity.isServerUnreachable(n.now):
		n.agenda.awaitRenewal(id)
	default:
		c.noteMoveDelivered()
		n.ready.Moved = append(n.ready.Moved, c.number)
	}
	return Never
}

// awaitStop lets a child that was told to stop keep the id until it has returned, unless its
// lease has run out and the record names another holder.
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

// endLease ends the lease of an id, if there is one.
func (n *Node) endLease(id *idState) {
	if c := id.lease; c != nil {
		end := n.claims.end(c, &n.validity, n.clock)
		n.spreading.noteLeaseEnd(c, end, n.now)
	}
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

// updateCheckpoints completes, continues or restores each checkpoint of an id.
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
