package coordinator

import "highlander"

// This file routes the claims of this node to the coordinator, and the coordinator's decisions back.

// Acquire makes a claim and returns its number.
func (n *Node) Acquire(id, meta string) uint64 {
	return n.AcquireWith(id, highlander.AcquireOptions{Meta: meta})
}

// AcquireWith is Acquire with all options.
func (n *Node) AcquireWith(id string, opts highlander.AcquireOptions) uint64 {
	c := n.claims.add(Claim{
		ID: id, Meta: opts.Meta, Since: n.Clock(), Placement: opts.Placement, StopWithin: opts.StopWithin,
		// A coordinator with a lower quorum would grant the id again and again, and each lease would lapse.
		withheld: !n.quorum.isReached(),
	})
	n.submitClaim(c)
	return c.Number
}

// Release ends a claim.
func (n *Node) Release(number uint64) {
	if !n.claims.has(number) {
		return
	}
	c := n.claims.release(number)
	// The coordinator records the release, too, but may die before it has replicated the record.
	if c.Token != 0 && !n.members.isCoordinator() {
		n.table.mergeQuietly(releaseRecord(n.members.self.Name, c, n.clock), n.upstream.stream)
	}
	n.failRequests(number, highlander.ErrLeaseLost)
	n.submitClaim(c)
}

// submitClaim tells the coordinator of a new or released claim. Without a stream, the next Hello
// does so.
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

// SetCondition sets how the child of a lease is doing.
func (n *Node) SetCondition(number uint64, condition highlander.Condition) {
	if n.claims.setCondition(number, condition) {
		n.submitCondition(number)
	}
}

// Pin implements hooks.Pinner for a lease of this node.
func (n *Node) Pin(number uint64) bool {
	if n.claims.get(number).askedToMove {
		return false
	}
	if n.claims.setPinned(number, true) {
		n.submitCondition(number)
	}
	return true
}

// Unpin implements hooks.Pinner for a lease of this node.
func (n *Node) Unpin(number uint64) {
	if n.claims.setPinned(number, false) {
		n.submitCondition(number)
	}
}

// submitCondition tells the coordinator the Condition and the pin of a claim. It does not send the
// whole claim, whose token may be older than the token on the list.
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
		// The decision has crossed a release, which the coordinator will receive.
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
		n.restoreCheckpoint(number)
	}
}

// lapseWithoutQuorum tells the child of a lease to stop if this node has lost its quorum.
func (n *Node) lapseWithoutQuorum(c Claim) {
	if !n.quorum.sustainsLeases() && n.claims.lapse(c, n.quorum.until) {
		n.ready.Lapsed = append(n.ready.Lapsed, c)
	}
}
