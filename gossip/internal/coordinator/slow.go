package coordinator

import (
	"cmp"
	"slices"
	"time"
)

// A slow node is one whose machine accepts connections while its process does not answer. This
// file has the rules for waiting for such a peer, and for this node when it is the slow one.

// longAgo is the time of something that has not happened.
const longAgo = -1000 * time.Hour

// stallAfter is the longest pause between two turns of the driver that is no stall.
func (n *Node) stallAfter() time.Duration { return n.peerTimeout / 4 }

// Accepted reports that the machine of a node has accepted a check, which the node has not
// answered yet. The driver repeats the report for as long as that connection is open.
func (n *Node) Accepted(name string) {
	if p := n.find(name); p != nil {
		p.acceptedAt = n.now
	}
}

// Starved reports that this process lacks CPU time or file descriptors, so that the silence
// of other nodes proves little. The driver repeats the report while that lasts.
func (n *Node) Starved() { n.starvedAt = n.now }

// IsStarved says whether this node has been starved or has stalled in the last few seconds.
func (n *Node) IsStarved() bool { return n.now-n.starvedAt <= n.peerTimeout }

// PatienceWith returns how long this node waits for q when q is slow. A node that announces no
// patience most likely runs an earlier release of the same program, and gets that of this node.
func (n *Node) PatienceWith(q Peer) time.Duration { return cmp.Or(q.Patience, n.self.Patience) }

// SlowPeers returns the names of the nodes that are slow, or have been within their patience.
func (n *Node) SlowPeers() (names []string) {
	for _, p := range n.peers {
		if n.wasSlow(p) {
			names = append(names, p.Name)
		}
	}
	return names
}

func (n *Node) wasSlow(p *peer) bool { return n.now-p.slowAt <= n.PatienceWith(p.Peer) }

// StreamGrace returns for how much longer than usual a stream may be silent. It is zero unless one
// of its ends is slow: a slow node takes very long to open another stream.
func (n *Node) StreamGrace(s Stream) time.Duration {
	p := n.streams[s]
	if s == n.upstream {
		p = n.coordinator
	}

	var grace time.Duration
	if n.IsStarved() {
		grace = n.self.Patience
	}
	if p != nil && n.wasSlow(p) {
		grace = max(grace, n.PatienceWith(p.Peer))
	}
	return grace
}

// updateSlow notes whether p is slow.
func (n *Node) updateSlow(p *peer) {
	slow := n.isChecked(p) && n.isAccepting(p) && n.now-p.heard > n.peerTimeout/4
	if slow {
		p.slowAt = n.now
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

func (n *Node) isAccepting(p *peer) bool { return n.now-p.acceptedAt <= n.peerTimeout/4 }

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
	return n.now-p.heard > answerTimeout || n.now-p.dueSince > claimsTimeout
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

// Idled reports how long the driver has not run. After a stall, other nodes may have taken over
// the leases of this one, so it belongs to no group until it knows that they have not.
func (n *Node) Idled(pause time.Duration) {
	if pause <= n.stallAfter() {
		return
	}
	n.Starved()
	if pause >= n.self.Patience {
		n.startOver()
		return
	}

	// Nobody could answer meanwhile. A little of the pause counts, or a node that stalls all the
	// time would never give up a dead one.
	excused := pause - n.stallAfter()
	for _, p := range n.peers {
		p.heard = min(p.heard+excused, n.now)
		p.dueSince = min(p.dueSince+excused, n.now)
	}

	// The streams are kept, and the other ends have to show that they have kept them, too.
	if n.upstream != 0 && n.backlog == nil {
		n.backlog = &backlog{until: n.Clock(), group: n.self.group}
	}
	n.self.group = ""
	// Asking again before all have answered would let a node that stalls all the time never decide.
	if !slices.ContainsFunc(n.peers, func(p *peer) bool { return p.requests > 0 && p.stream != 0 && !p.slow }) {
		n.askAllForClaims()
	}
}

// startOver handles a stall that has outlasted the patience of the others: all claims are sent again.
func (n *Node) startOver() {
	n.self.group = ""
	n.disconnect()
	for _, p := range n.peers {
		p.heard, p.dueSince = n.now, n.now // nobody could answer meanwhile
	}
	n.askAllForClaims()
}

// backlog is what the coordinator sent before the end of a stall of this node. The coordinator
// may have given this node up since, as when its whole machine was paused. So the messages count
// only when a later one arrives on the same stream, if only a heartbeat.
type backlog struct {
	until    int64  // the end of the stall, by the clock of the cluster
	group    string // of this node before the stall
	messages []Message
}

// receiveAfterStall holds back a message from the coordinator, or handles the whole backlog.
func (n *Node) receiveAfterStall(m Message) {
	b := n.backlog
	b.messages = append(b.messages, m)
	if m.Clock < b.until {
		return
	}

	n.backlog = nil
	n.self.group = b.group
	for _, m := range b.messages {
		n.receiveFromCoordinator(m)
	}
}
