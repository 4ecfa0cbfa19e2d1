package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/placement"
)

// This file contains the order in which the members become the coordinator, and how a node that drops out of its
// quorum moves to the end of that order (rule Step back).
//
// Only a node itself changes its Peer.SteadySince, and only upwards. So a node may overrate another node's place in
// the order, but never its own, and the overrated node corrects the mistake when it answers a greeting or a Hello.

// elect makes the first peer in the order that is not gone the coordinator, and returns the previous coordinator
// (rule Oldest). No messages are exchanged: each node decides from its own view.
func (m *members) elect() (previous *peer) {
	m.areAlike = !slices.ContainsFunc(m.peers, func(p *peer) bool { return p.presence != gone && !m.isAlike(p.Peer) })
	if inOrder := func(a, b *peer) int { return m.compare(a.Peer, b.Peer) }; !slices.IsSortedFunc(m.peers, inOrder) {
		slices.SortFunc(m.peers, inOrder)
		m.byHost = nil
	}

	previous = m.coordinator
	m.coordinator = m.peers[slices.IndexFunc(m.peers, func(p *peer) bool { return p.presence != gone })]
	return previous
}

// isAlike reports whether q and this node both step back, and need the same quorum.
func (m *members) isAlike(q Peer) bool {
	return q.SteadySince != 0 && m.self.SteadySince != 0 && q.Quorum == m.self.Quorum
}

// compare returns a negative number if p becomes the coordinator before q. Release 0.8 and earlier go by age alone,
// so all nodes must do the same while such a node is present.
func (m *members) compare(p, q Peer) int {
	if !m.areAlike {
		return byAge(p, q)
	}
	return cmp.Or(cmp.Compare(max(p.Born, p.SteadySince), max(q.Born, q.SteadySince)), byAge(p, q))
}

// wouldFollow reports whether q will send its claims to this node if it becomes a member.
func (m *members) wouldFollow(q Peer) bool {
	if p := m.find(q.Name); p != nil {
		q.SteadySince = max(q.SteadySince, p.SteadySince)
	}
	return m.isCoordinator() && m.areAlike && m.isAlike(q) && m.compare(m.self.Peer, q) < 0
}

// noteSteadySince applies a value of Peer.SteadySince that p has published. A higher value means that p has dropped
// out. That does not count against p if this node has dropped out at about the same time or later, because a fault
// that hits all hosts says nothing about p.
func (m *members) noteSteadySince(p *peer, since int64, now time.Duration) {
	if m.areAlike && since > max(p.Born, p.SteadySince, m.self.SteadySince+int64(PeerTimeout)) {
		p.dropouts.Note(now)
	}
	p.SteadySince = max(p.SteadySince, since)
}

// mayHurry reports whether p's stream and claims get only the plain time-out. Over a lossy link, a peer looks slow and
// keeps answering checks, so its patience would be granted again and again. With a quorum, a time-out is safe.
func (m *members) mayHurry(p *peer, now time.Duration) bool { return m.areAlike && p.isSick(now) }

// stepBack moves this node to the end of the order. It also forgets what it has held against the other nodes,
// because the fault may have been its own.
func (m *members) stepBack(clk clock) {
	if m.self.SteadySince != 0 {
		m.self.SteadySince = clk.cluster()
	}
	for _, p := range m.peers {
		p.contact.loss.reset()
		p.dropouts = placement.Dropouts[time.Duration]{}
	}
}
