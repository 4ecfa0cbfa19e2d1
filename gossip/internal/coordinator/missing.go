package coordinator

import (
	"slices"
	"time"
)

// A missing node is one that was given up for its silence. Unlike a node that has ended, it may
// still run its children on the other side of a netsplit. This file has the rule that the smaller
// side waits, and the list of the ids whose grant has to wait.

// MissFor is how long a node remembers a missing node.
const MissFor = 24 * time.Hour

// absence is what this node remembers of a missing node.
type absence struct {
	Peer
	givenUpAt time.Duration
	contactAt time.Duration // when this node last had a sign of it
	among     int           // how many nodes the cluster had with it
	followed  bool          // it was on this node's list, so this node knows all its leases
}

// notePresent handles a peer that is there. If it has the address of a missing node, the process
// of that node has ended.
func (n *Node) notePresent(p *peer) {
	n.missing = slices.DeleteFunc(n.missing, func(a absence) bool { return a.Name == p.Name || a.Addr == p.Addr })
}

// unreplaced returns the missing nodes, except those whose place new nodes have taken: there are as
// many members as there were nodes before the loss.
func (n *Node) unreplaced() []absence {
	members := len(n.Members())
	return slices.DeleteFunc(slices.Clone(n.missing), func(a absence) bool { return members >= a.among })
}

// smallerSideWait is how long the smaller side of a netsplit takes over nothing: 30 s.
func (n *Node) smallerSideWait() time.Duration { return n.peerTimeout * 15 / 2 }

// checkSide finds out whether this node has lately lost more nodes than it still has.
func (n *Node) checkSide() {
	n.missing = slices.DeleteFunc(n.missing, func(a absence) bool { return n.clock.now-a.givenUpAt > MissFor })
	first := slices.IndexFunc(n.missing, func(a absence) bool { return n.clock.now-a.givenUpAt < n.smallerSideWait() })
	if first < 0 {
		n.smallerUntil = longAgo
		return
	}

	lost := n.missing[first:]
	if excess := len(lost) - len(n.Members()); excess > 0 {
		n.smallerUntil = lost[excess-1].givenUpAt + n.smallerSideWait()
	} else {
		// When a netsplit heals, the nodes come back one by one, and the holder may be the last.
		n.smallerUntil = min(n.smallerUntil, n.clock.now+n.peerTimeout)
	}
}

// deferGrant makes retryGrants look at a free id.
func (n *Node) deferGrant(e *entry) {
	if !e.deferred {
		e.deferred = true
		n.deferred = append(n.deferred, e)
	}
}

// retryGrants marks the deferred ids that no longer have to wait. There may be many, so it looks
// at them only once a tick.
func (n *Node) retryGrants() {
	if len(n.deferred) == 0 || n.clock.now-n.retriedAt < TickEvery/2 || n.grantsNothing() {
		return
	}
	n.retriedAt = n.clock.now
	n.deferred = slices.DeleteFunc(n.deferred, func(e *entry) bool {
		if next := n.next(e, "", nil); next != nil && e.holder() == nil {
			if !n.mayGrant(next) {
				return false
			}
			n.markChanged(e)
		}
		e.deferred = false
		return true
	})
}
