package coordinator

import (
	"cmp"

	"highlander"
)

// Acquire makes a claim and returns its number.
func (n *Node) Acquire(id, meta string) uint64 {
	return n.AcquireWith(id, highlander.AcquireOptions{Meta: meta})
}

// AcquireWith is Acquire with all options.
func (n *Node) AcquireWith(id string, opts highlander.AcquireOptions) uint64 {
	n.last++
	c := Claim{Number: n.last, ID: id, Meta: opts.Meta, Since: n.Clock(), Placement: opts.Placement, StopWithin: opts.StopWithin}
	n.withholdWithoutQuorum(&c)
	n.change(c)
	return n.last
}

// Release ends a claim.
func (n *Node) Release(number uint64) {
	c, ok := n.claims[number]
	if !ok {
		return
	}
	if n.hasLapsed(number) {
		c.Condition.Reason = cmp.Or(c.Condition.Reason, highlander.ReasonNoQuorum)
		delete(n.quorum.expiries, number)
	}
	if c.Token != 0 && !n.members.isCoordinator() {
		n.table.mergeQuietly(n.releaseRecord(n.members.self.Name, c), n.upstream.stream)
	}
	n.failRequests(number, highlander.ErrLeaseLost)
	c.Over = true
	n.change(c)
}

func (n *Node) change(c Claim) {
	if n.claims[c.Number] = c; c.Over {
		delete(n.claims, c.Number)
	}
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
	c, ok := n.claims[number]
	if !ok || c.Condition == condition {
		return
	}
	c.Condition = condition
	n.changeCondition(c)
}

// Pin implements hooks.Pinner for a lease of this node.
func (n *Node) Pin(number uint64) bool {
	if n.claims[number].askedToMove {
		return false
	}
	n.setPinned(number, true)
	return true
}

// Unpin implements hooks.Pinner for a lease of this node.
func (n *Node) Unpin(number uint64) { n.setPinned(number, false) }

func (n *Node) setPinned(number uint64, pinned bool) {
	if c, ok := n.claims[number]; ok && c.Pinned != pinned {
		c.Pinned = pinned
		n.changeCondition(c)
	}
}

// changeCondition stores a claim of this node whose Condition or Pinned has changed, and tells the coordinator.
func (n *Node) changeCondition(c Claim) {
	n.claims[c.Number] = c

	// Not as a whole claim: its token may be older than the one on the list.
	update := Claim{Number: c.Number, Condition: c.Condition, Pinned: c.Pinned}
	if n.members.isCoordinator() {
		n.updateCondition(n.members.self, update)
	} else if n.upstream.isOpen() {
		n.send(n.upstream.stream, Message{Conditions: []Claim{update}})
	}
}

// applyDecision applies what the coordinator has decided about a claim of this node.
func (n *Node) applyDecision(told Claim) {
	c, ok := n.claims[told.Number]
	if !ok {
		return // this node has released it; the coordinator will hear of that
	}
	if told.Over {
		delete(n.claims, c.Number)
		delete(n.quorum.expiries, c.Number)
		n.failRequests(c.Number, highlander.ErrConflict)
		n.ready.Lost = append(n.ready.Lost, c)
		return
	}
	if told.Move {
		n.handleMove(c, told.Placed)
		return
	}
	c.Token, c.Won = told.Token, told.Won
	n.claims[c.Number] = c
	c.Condition.Failure = told.Condition.Failure // what the lease inherits
	c.WasForgotten = told.WasForgotten
	n.ready.Granted = append(n.ready.Granted, c)
	n.lapseWithoutQuorum(c)
	n.restoreCheckpoint(c.Number)
}

// lapseWithoutQuorum tells the child of a lease to stop if this node has lost its quorum. The claim
// stays until it is released, so that no node takes over early if the netsplit heals meanwhile.
func (n *Node) lapseWithoutQuorum(c Claim) {
	if n.needsQuorum() && !n.quorum.lasting && c.Token != 0 && !n.hasLapsed(c.Number) {
		n.quorum.expiries[c.Number] = n.quorum.until + c.StopWithin
		n.ready.Lapsed = append(n.ready.Lapsed, c)
	}
}
