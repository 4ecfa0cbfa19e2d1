package coordinator

import "highlander"

// This file routes the claims of this node to the coordinator, and the coordinator's decisions back.

// Acquire makes this node wait for an id, and returns the number of the new claim. The grant appears in
// Ready.Granted.
func (n *Node) Acquire(id string, opts highlander.AcquireOptions) uint64 {
	c := n.claims.add(Claim{
		ID: id, Meta: opts.Meta, Since: n.Clock(), Placement: opts.Placement, StopWithin: opts.StopWithin,
		// Withhold the claim while this node is below its quorum. A coordinator that is configured with a lower
		// quorum could otherwise grant the id. The lease would lapse at once, this node would claim the id
		// again, and the cycle would repeat.
		withheld: !n.quorum.isReached(),
	})
	n.submitClaim(c)
	return c.Number
}

// Release ends a claim: this node gives up the lease, or stops waiting for it.
func (n *Node) Release(number uint64) {
	if !n.claims.has(number) {
		return
	}
	heldUntil := min(n.clock.now, n.claims.lapseTime(number, n.quorum.until))
	c := n.claims.release(number)
	if n.quorum.isRequired() {
		c.HeldUntil = n.clock.toCluster(heldUntil)
	}
	// Record the release in this follower's table too, because the coordinator may die before it has
	// replicated the release.
	if c.Token != 0 && !n.members.isCoordinator() {
		n.table.mergeQuietly(releaseRecord(n.members.self.Name, c, n.clock), n.upstream.stream)
	}
	n.failRequests(number, highlander.ErrLeaseLost)
	n.submitClaim(c)
}

// submitClaim sends a new or released claim to the coordinator. If there is no stream, it sends nothing,
// because the Hello on the next stream carries all current claims.
func (n *Node) submitClaim(c Claim) {
	if c.withheld {
		return
	}
	if n.members.isCoordinator() {
		n.updateClaim(n.members.self, c)
	} else if n.upstream.isOpen() {
		n.send(n.upstream.stream, Message{Claims: []Claim{c}})
	}
}

// SetCondition records how a lease's child is doing, for example how often it has failed, and reports that to
// the coordinator.
func (n *Node) SetCondition(number uint64, condition highlander.Condition) {
	if n.claims.setCondition(number, condition) {
		n.submitCondition(number)
	}
}

// Pin prevents the rebalancer from moving a lease of this node until Unpin is called. An operator can still
// move the lease. Pin returns false if the node has already accepted a request to move the lease.
func (n *Node) Pin(number uint64) bool {
	if n.claims.get(number).askedToMove {
		return false
	}
	if n.claims.setPinned(number, true) {
		n.submitCondition(number)
	}
	return true
}

// Unpin undoes Pin, so that the rebalancer may move the lease again.
func (n *Node) Unpin(number uint64) {
	if n.claims.setPinned(number, false) {
		n.submitCondition(number)
	}
}

// submitCondition sends a claim's Condition and Pinned fields to the coordinator. It does not send the whole
// claim, because the claim's token could overwrite a newer token that the coordinator has just granted.
func (n *Node) submitCondition(number uint64) {
	c := n.claims.get(number)
	update := Claim{Number: number, Condition: c.Condition, Pinned: c.Pinned}
	if n.members.isCoordinator() {
		n.list.setCondition(n.members.self, update)
	} else if n.upstream.isOpen() {
		n.send(n.upstream.stream, Message{Conditions: []Claim{update}})
	}
}

// applyDecision applies what the coordinator has decided about a claim of this node.
func (n *Node) applyDecision(decision Claim) {
	switch number := decision.Number; {
	case !n.claims.has(number):
		// This node released the claim while the decision was in flight. The coordinator removes the claim when
		// the release arrives, so the decision needs no answer.
	case decision.Over:
		n.ready.Lost = append(n.ready.Lost, n.claims.remove(number))
		n.failRequests(number, highlander.ErrConflict)
	case decision.Move:
		if n.claims.acceptMove(decision) {
			n.ready.Moved = append(n.ready.Moved, n.claims.get(number))
		}
	default:
		c := n.claims.grant(decision)
		n.ready.Granted = append(n.ready.Granted, c)
		n.lapseWithoutQuorum(c)
		n.resaveCheckpoints(number)
	}
}

// lapseWithoutQuorum adds the lease c to Ready.Lapsed if this node has lost its quorum. The driver then stops
// the lease's child (rule Lapse).
func (n *Node) lapseWithoutQuorum(c Claim) {
	if !n.quorum.sustainsLeases() && n.claims.lapse(c, n.quorum.until) {
		n.ready.Lapsed = append(n.ready.Lapsed, c)
	}
}
