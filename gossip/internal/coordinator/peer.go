package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/placement"
)

// peer is what this node knows of a node.
type peer struct {
	Peer
	presence  presence
	since     time.Duration // when presence changed last
	heard     time.Duration // last answer, or last time that none was needed
	checkedAt time.Duration // when the last check of the peer began
	ended     bool          // it is gone because its process has ended

	slow         bool          // it does not answer, but its machine accepts connections
	slowReported bool          // in Ready, since it became slow
	slowAt       time.Duration // when it was last slow
	acceptedAt   time.Duration // when its machine was last known to accept connections

	answeredAt time.Duration // when it last answered a ping or a greeting, or sent a greeting
	pingedAt   time.Duration

	left          bool          // it is gone because it has left in good order
	lastMessageAt time.Duration // on a stream; zero if there was none
	arrivedAt     time.Duration // when it was first known, or was last back after being gone
	flaps         int           // how often its host had died shortly before that

	// Of the newest stream that the peer has opened to this node.
	generation generation
	feed       feed
	uploaded   bool // the peer has sent its checkpoints

	stoppedLastAt int64 // NodeState.Clock of its folder at its start, if that listed no other; else zero

	// For the coordinator.
	stream      Stream
	claimsKnown bool          // the peer has sent its claims
	hint        string        // highlander.Member.Hint; valid while claimsKnown
	requests    int           // to send its claims again, which the peer has not answered yet
	dueSince    time.Duration // since when the coordinator has waited for the claims
	group       string        // the coordinator whose list it was on last
	claims      map[uint64]*claim
	load        placement.Load // how many ids it holds that ask to be spread
	movingLoad  placement.Load // what the moves under way add to load
	failedMoves placement.FailedMoves[time.Duration]
}

// resetStream notes that the peer has opened a new stream to this node.
func (p *peer) resetStream(g generation) {
	p.generation = g
	p.feed = feed{}
	p.uploaded = false
}

// detach notes that the peer has no stream to this node, and so has to send its claims again.
func (p *peer) detach() { p.claimsKnown, p.stream, p.checkedAt = false, 0, 0 }

func (p *peer) sortedClaims() []*claim {
	return slices.SortedFunc(maps.Values(p.claims), func(a, b *claim) int { return cmp.Compare(a.Number, b.Number) })
}

func (n *Node) timeoutFor(p *peer) time.Duration {
	if p.presence == listed {
		return n.peerTimeout
	}
	return n.peerTimeout / 4
}

// isChecked says whether this node checks p itself. Most peers are checked by memberlist.
func (n *Node) isChecked(p *peer) bool {
	switch {
	case p == n.self, p.presence == gone:
		return false
	case p.presence == failed:
		return true
	case n.coordinator == n.self:
		return p.presence < listed || !p.claimsKnown
	case n.coordinator == p:
		return p.presence < listed || !n.answered
	}
	// memberlist does not tell a newcomer of a slow node, which it takes for dead.
	return p.presence < listed && n.clock.now-p.since > n.peerTimeout
}
