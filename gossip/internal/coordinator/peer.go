package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/placement"
)

// peer is what this node knows about one node, which may be this node itself. The parts of Node share the
// peers, but each field is written by only one part.
type peer struct {
	// Owned by members.
	Peer
	presence   presence
	since      time.Duration // when presence last changed
	ended      bool          // the peer is gone because its process has ended, not because it timed out
	left       bool          // the peer has shut down cleanly; never reset, because a restarted process gets a new name
	arrivedAt  time.Duration // when this node first learnt of the peer, or when the peer last returned after being gone
	hostDeaths int           // how often nodes on the peer's host died shortly before the peer arrived

	// Any part may change these two fields, but only by calling their methods.
	contact  contact  // the failure detector's state
	follower follower // what this node, as a coordinator, knows about the peer

	// Owned by groups.
	group string

	// Owned by the list.
	claims map[uint64]*claim // by number
	load   placement.Load    // the sum of claim.load over all claims; see claim.update

	// Owned by the rebalancer.
	movingLoad  placement.Load // the change of load that the moves in progress will cause
	failedMoves placement.FailedMoves[time.Duration]
}

func newPeer(q Peer, now time.Duration) *peer {
	return &peer{Peer: q, since: now, contact: newContact(now), claims: map[uint64]*claim{}}
}

// isReplica reports whether records can be sent to the peer now: it is a connected follower, its release
// stores records, and it is not slow.
func (p *peer) isReplica() bool {
	return p.follower.isConnected() && p.follower.generation == extended && !p.contact.slow
}

// storesRecords reports whether the peer is not gone, and has followed this node with a release that stores
// records. Unlike isReplica, it is also true while the peer is slow or disconnected.
func (p *peer) storesRecords() bool { return p.presence != gone && p.follower.generation == extended }

func (p *peer) owesUpload() bool { return p.storesRecords() && !p.follower.uploaded }

// owesHello reports whether the peer has been asked to resend its claims and can be expected to answer soon,
// because it is connected and not slow.
func (p *peer) owesHello() bool {
	return p.follower.isConnected() && p.follower.hellosDue > 0 && !p.contact.slow
}

func (p *peer) sortedClaims() []*claim {
	return slices.SortedFunc(maps.Values(p.claims), func(a, b *claim) int { return cmp.Compare(a.Number, b.Number) })
}
