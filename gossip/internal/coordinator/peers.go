package coordinator

import (
	"cmp"
	"maps"
	"math"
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

type presence int

const (
	rumored presence = iota // only other nodes have named it
	met                     // it has sent something to this node
	listed                  // memberlist reports it alive
	failed                  // memberlist reports it dead
	gone                    // its process has ended, or does not answer
)

// peerFor returns the peer for q, and adds it if it is new. A peer that is gone stays gone:
// messages that name it may be old.
func (n *Node) peerFor(q Peer) *peer {
	if p := n.find(q.Name); p != nil {
		p.Release, p.Patience = cmp.Or(p.Release, q.Release), cmp.Or(p.Patience, q.Patience)
		p.Quorum = cmp.Or(p.Quorum, q.Quorum)
		p.Folder, p.FolderPath = cmp.Or(p.Folder, q.Folder), cmp.Or(p.FolderPath, q.FolderPath)
		return p
	}
	p := &peer{Peer: q, since: n.now, heard: n.now, dueSince: n.now, slowAt: longAgo, acceptedAt: longAgo, claims: map[uint64]*claim{}}
	p.answeredAt, p.pingedAt = longAgo, longAgo
	i, _ := slices.BinarySearchFunc(n.peers, p, func(a, b *peer) int { return byAge(a.Peer, b.Peer) })
	n.peers = slices.Insert(n.peers, i, p)
	n.noteArrival(p)
	return p
}

func (n *Node) setPresence(p *peer, to presence) {
	if p.presence == gone && to != gone {
		n.noteArrival(p)
	}
	if p.presence != to {
		p.presence, p.since, p.heard, p.ended = to, n.now, n.now, false
	}
	if to == met || to == listed {
		n.notePresent(p)
	}
}

// Listed reports that memberlist takes a node for alive.
func (n *Node) Listed(q Peer) {
	delete(n.unreadable, q.Name)
	p := n.peerFor(q)
	n.setPresence(p, listed)
	n.setAddr(p, q.Addr)
}

// ListedUnreadable reports that memberlist takes a node for alive whose description this node
// cannot understand. It may hold any id, so none is given away while it is there.
func (n *Node) ListedUnreadable(name string) { n.unreadable[name] = math.MaxInt64 }

// AddrChanged reports the address of a node, which may have changed.
func (n *Node) AddrChanged(q Peer) {
	if _, ok := n.unreadable[q.Name]; ok {
		n.Listed(q)
	}
	if p := n.find(q.Name); p != nil {
		n.setAddr(p, q.Addr)
	}
}

// setAddr notes where a node is now. A stream to its old address is dead.
func (n *Node) setAddr(p *peer, addr string) {
	if p.Addr == addr {
		return
	}
	p.Addr = addr
	if p == n.coordinator {
		n.disconnect()
	}
}

// SetAddr changes the address at which others reach this node.
func (n *Node) SetAddr(addr string) {
	n.self.Addr = addr
	n.disconnect()
}

// Members returns the nodes that are there, this one too, without those that only other nodes
// have named, unless they have turned out to be slow.
func (n *Node) Members() (all []Peer) {
	for _, p := range n.peers {
		if p.presence != gone && (p.presence != rumored || p.slow) {
			all = append(all, p.Peer)
		}
	}
	return all
}

// Failed reports that memberlist takes a node for dead.
func (n *Node) Failed(name string) {
	if _, ok := n.unreadable[name]; ok { // there is no way to check it
		n.unreadable[name] = n.now + n.self.Patience
	}
	if p := n.find(name); p != nil && p.presence != gone {
		n.setPresence(p, failed)
	}
}

// Ended reports that the process of a node has ended.
func (n *Node) Ended(name string) {
	delete(n.unreadable, name)
	n.missing = slices.DeleteFunc(n.missing, func(a absence) bool { return a.Name == name })
	if p := n.find(name); p != nil && p != n.self && p.presence != gone {
		n.giveUp(p)
		p.ended = true
	}
}

// Left reports that a node has ended its leases and its process in good order.
func (n *Node) Left(name string) {
	if p := n.find(name); p != nil && p != n.self {
		p.left = true
	}
	n.Ended(name)
}

// HasEnded says whether a node is gone because its process has ended.
func (n *Node) HasEnded(name string) bool {
	p := n.find(name)
	return p != nil && p.ended
}

// Heard reports a greeting or an answer from node q.
func (n *Node) Heard(q Peer, clock int64) {
	n.hearClock(clock)
	p := n.peerFor(q)
	n.setAddr(p, q.Addr)
	n.heardFrom(p)
	p.answeredAt = n.now
}

func (n *Node) heardFrom(p *peer) {
	if p.presence == gone || p.presence == rumored {
		n.setPresence(p, met)
	}
	p.heard = n.now
}

func (n *Node) find(name string) *peer {
	if i := slices.IndexFunc(n.peers, func(p *peer) bool { return p.Name == name }); i >= 0 {
		return n.peers[i]
	}
	return nil
}

func (n *Node) giveUp(p *peer) {
	n.setPresence(p, gone)
	n.noteDeparture(p)
	p.group = ""
	if p.stream != 0 {
		n.close(p.stream)
		delete(n.streams, p.stream)
	}
	n.forgetClaims(p)
}

// checkPeers starts the checks that are due, and gives up the peers that take too long to answer.
func (n *Node) checkPeers() {
	for _, p := range slices.Clone(n.peers) {
		if n.coordinator != n.self || p.claimsKnown || p.presence == gone {
			p.dueSince = n.now
		}
		n.updateSlow(p)
		switch {
		case p.presence == gone && n.now-p.since > forgetAfter:
			n.peers = slices.DeleteFunc(n.peers, func(q *peer) bool { return q == p })
		case !n.isChecked(p):
			p.heard = n.now
		case n.isOverdue(p):
			n.giveUpSilent(p)
			n.askAllForClaims() // a netsplit may have cut off other peers, too
		default:
			n.check(p)
		}
	}
}

// check has the driver greet p, once a tick at most.
func (n *Node) check(p *peer) {
	if p.checkedAt == 0 || n.now-p.checkedAt >= TickEvery {
		p.checkedAt = n.now
		n.ready.Check = append(n.ready.Check, p.Peer)
	}
}

// askAllForClaims makes all nodes that follow this one send their claims again.
func (n *Node) askAllForClaims() {
	for _, p := range n.peers {
		if p.stream != 0 {
			n.askForClaims(p)
		}
	}
}

func (n *Node) askForClaims(p *peer) {
	if !p.slow { // else its patience would begin again
		p.heard = n.now
	}
	p.claimsKnown = false
	p.requests++
	n.send(p.stream, Message{Again: true})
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
	return p.presence < listed && n.now-p.since > n.peerTimeout
}
