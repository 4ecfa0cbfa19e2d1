package coordinator

import (
	"slices"
	"time"
)

// A slow node is one whose machine accepts connections while its process does not answer. This
// file has the rules for waiting for such a peer, and for this node when it is the slow one.

// stallAfter is the longest pause between two turns of the driver that is no stall.
func (n *Node) stallAfter() time.Duration { return n.peerTimeout / 4 }

func (n *Node) wasSlow(p *peer) bool { return n.clock.now-p.slowAt <= n.PatienceWith(p.Peer) }

// updateSlow notes whether p is slow.
func (n *Node) updateSlow(p *peer) {
	slow := n.isChecked(p) && n.isAccepting(p) && n.clock.now-p.heard > n.peerTimeout/4
	if slow {
		p.slowAt = n.clock.now
	}
	if slow && !p.slowReported && !n.IsStarved() { // to a starved node, all others look slow
		p.slowReported = true
		n.ready.Slow = append(n.ready.Slow, p.Peer)
	}
	if !slow && p.slow {
		p.slowReported = false
		for _, c := range p.sortedClaims() { // they were passed over meanwhile
			n.markChanged(n.ids[c.ID])
		}
	}
	p.slow = slow
}

func (n *Node) isAccepting(p *peer) bool { return n.clock.now-p.acceptedAt <= n.peerTimeout/4 }

// isOverdue says whether p has taken too long to answer or to send its claims.
func (n *Node) isOverdue(p *peer) bool {
	answerTimeout := n.timeoutFor(p)
	claimsTimeout := 5 * n.peerTimeout // a peer may answer and still be unable to open a stream to this node
	patience := n.PatienceWith(p.Peer)

	if n.IsStarved() {
		// memberlist reaches p, and no node reaches this one: the fault is here.
		if p.presence == listed && !n.hasFollowers() {
			return false
		}
		patience = max(patience, n.self.Patience, n.peerTimeout)
	}
	if n.IsStarved() || p.slowAt >= p.dueSince {
		claimsTimeout += patience
	}
	if n.IsStarved() || n.isAccepting(p) {
		answerTimeout = max(answerTimeout, patience-n.silenceBeforeHeard(p))
	}
	return n.clock.now-p.heard > answerTimeout || n.clock.now-p.dueSince > claimsTimeout
}

// silenceBeforeHeard returns how long p had been silent at p.heard. That is zero, unless it is
// the time at which memberlist reported p dead, which takes a probe and a suspicion.
func (n *Node) silenceBeforeHeard(p *peer) time.Duration {
	if p.presence == failed && p.heard == p.since {
		return 3 * n.peerTimeout / 10
	}
	return 0
}

func (n *Node) hasFollowers() bool {
	return slices.ContainsFunc(n.peers, func(p *peer) bool { return p.stream != 0 })
}

// canDecideWithout says whether the coordinator may go on before p has sent its claims again.
// A slow node that was on this coordinator's list has no other leases than those on the list.
func (n *Node) canDecideWithout(p *peer) bool {
	return p.slow && p.group == n.self.Name && n.self.group == n.self.Name
}
