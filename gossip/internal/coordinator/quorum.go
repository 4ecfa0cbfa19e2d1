package coordinator

import (
	"maps"
	"slices"
	"time"
)

// With a quorum, the leases of a node last only while it reaches that many nodes, itself included.
// There are no votes: each node pings all others, and counts for itself.
//
//	last answer     + peerTimeout          + StopWithin          + margin
//	of a quorum     the leases lapse:      they expire:          the other side
//	                the children are       the children          grants the ids
//	                told to stop           must have stopped
//
// The other side counts from its own last contact with the node. The margin covers the difference.

// quorumState is what a node knows of its quorum.
type quorumState struct {
	reached int // how many nodes it has reached within peerTimeout, itself included

	// The leases last from since to until. Once until has passed, all leases lapse, even if the
	// node reaches its quorum again in the same turn.
	lasting      bool
	since, until time.Duration

	expiries    map[uint64]time.Duration // of the lapsed leases, by claim number
	hasWithheld bool                     // some claims may be withheld
}

func (n *Node) needsQuorum() bool { return n.members.self.Quorum > 1 }

func (n *Node) hasQuorum() bool { return !n.needsQuorum() || n.quorum.reached >= n.members.self.Quorum }

func (n *Node) hasLapsed(number uint64) bool {
	_, lapsed := n.quorum.expiries[number]
	return lapsed
}

func (n *Node) hasExpired(number uint64) bool {
	expiry, lapsed := n.quorum.expiries[number]
	return lapsed && n.clock.now >= expiry
}

// withholdWithoutQuorum keeps a new claim from the coordinator while this node lacks its quorum. A
// coordinator with a lower quorum would grant it again and again.
func (n *Node) withholdWithoutQuorum(c *Claim) {
	if !n.hasQuorum() {
		c.withheld, n.quorum.hasWithheld = true, true
	}
}

func (n *Node) submitWithheld() {
	if !n.quorum.hasWithheld {
		return
	}
	n.quorum.hasWithheld = false
	for _, number := range slices.Sorted(maps.Keys(n.claims)) {
		if c := n.claims[number]; c.withheld {
			c.withheld = false
			n.change(c)
		}
	}
}

// wasHeldHereAfter reports whether the last lease of an id is known to have ended after a time.
func (n *Node) wasHeldHereAfter(r Record, at time.Duration) bool {
	if len(r.Ends) == 0 {
		return false
	}
	end := r.Ends[0]
	return n.clock.toLocal(end.Time) > at && (!end.Guessed || n.HasEnded(end.Node))
}
