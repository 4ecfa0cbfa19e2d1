package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/placement"
)

// peer is what this node knows of a node, which may be this node itself. The parts share the
// peers, but each field has one owner.
type peer struct {
	// Owned by members.
	Peer
	presence  presence
	since     time.Duration // when presence last changed
	ended     bool          // it is gone because its process has ended
	left      bool          // it has shut down cleanly; never reset, because each process has a new name
	arrivedAt time.Duration // when it was first known, or last returned after being gone
	flaps     int           // how often its host had died shortly before arrivedAt

	// These own their fields. Whoever sees an event reports it to their methods.
	contact  contact  // judged by the detector
	follower follower // see followers

	// Owned by groups.
	group string

	// Owned by the list.
	claims map[uint64]*claim // by number
	load   placement.Load    // the sum of claim.load over claims; claim.update keeps it so

	// Owned by the rebalancer.
	movingLoad  placement.Load // what the moves under way will add to load
	failedMoves placement.FailedMoves[time.Duration]
}

func newPeer(q Peer, now time.Duration) *peer {
	return &peer{Peer: q, since: now, contact: newContact(now), claims: map[uint64]*claim{}}
}

// isReplica reports whether the peer is a follower that can take records now.
func (p *peer) isReplica() bool {
	return p.follower.isConnected() && p.follower.generation == extended && !p.contact.slow
}

// storesRecords reports whether the peer is present, and has followed this node with a release
// that stores records.
func (p *peer) storesRecords() bool { return p.presence != gone && p.follower.generation == extended }

func (p *peer) owesUpload() bool { return p.storesRecords() && !p.follower.uploaded }

// owesHello reports whether the peer was asked for its claims again, and should answer soon.
func (p *peer) owesHello() bool {
	return p.follower.isConnected() && p.follower.hellosDue > 0 && !p.contact.slow
}

func (p *peer) sortedClaims() []*claim {
	return slices.SortedFunc(maps.Values(p.claims), func(a, b *claim) int { return cmp.Compare(a.Number, b.Number) })
}
