package coordinator

import (
	"maps"
	"math"
	"slices"
	"time"

	"highlander"
)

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

// Failed reports that memberlist takes a node for dead.
func (n *Node) Failed(name string) {
	if _, ok := n.unreadable[name]; ok { // there is no way to check it
		n.unreadable[name] = n.clock.now + n.self.Patience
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

// Heard reports a greeting or an answer from node q.
func (n *Node) Heard(q Peer, clock int64) {
	n.clock.catchUp(clock)
	p := n.peerFor(q)
	n.setAddr(p, q.Addr)
	n.heardFrom(p)
	p.answeredAt = n.clock.now
}

func (n *Node) heardFrom(p *peer) {
	if p.presence == gone || p.presence == rumored {
		n.setPresence(p, met)
	}
	p.heard = n.clock.now
}

// Answered reports that a node has answered a ping.
func (n *Node) Answered(name string) {
	if p := n.find(name); p != nil {
		p.answeredAt = n.clock.now
	}
}

// Accepted reports that the machine of a node has accepted a check, which the node has not
// answered yet. The driver repeats the report for as long as that connection is open.
func (n *Node) Accepted(name string) {
	if p := n.find(name); p != nil {
		p.acceptedAt = n.clock.now
	}
}

// Starved reports that this process lacks CPU time or file descriptors, so that the silence
// of other nodes proves little. The driver repeats the report while that lasts.
func (n *Node) Starved() { n.starvedAt = n.clock.now }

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
		p.heard = min(p.heard+excused, n.clock.now)
		p.dueSince = min(p.dueSince+excused, n.clock.now)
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
		p.heard, p.dueSince = n.clock.now, n.clock.now // nobody could answer meanwhile
	}
	n.askAllForClaims()
}

// checkPeers starts the checks that are due, and gives up the peers that take too long to answer.
func (n *Node) checkPeers() {
	for _, p := range slices.Clone(n.peers) {
		if n.coordinator != n.self || p.claimsKnown || p.presence == gone {
			p.dueSince = n.clock.now
		}
		n.updateSlow(p)
		switch {
		case p.presence == gone && n.clock.now-p.since > forgetAfter:
			n.peers = slices.DeleteFunc(n.peers, func(q *peer) bool { return q == p })
		case !n.isChecked(p):
			p.heard = n.clock.now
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
	if p.checkedAt == 0 || n.clock.now-p.checkedAt >= TickEvery {
		p.checkedAt = n.clock.now
		n.ready.Check = append(n.ready.Check, p.Peer)
	}
}

// giveUpSilent gives up a peer that has not answered in time.
func (n *Node) giveUpSilent(p *peer) {
	followed := n.coordinator == n.self && p.group == n.self.Name
	n.giveUp(p)

	contactAt := max(p.answeredAt, p.lastMessageAt, p.arrivedAt)
	if i := slices.IndexFunc(n.missing, func(a absence) bool { return a.Name == p.Name }); i >= 0 {
		n.missing[i].contactAt, n.missing[i].followed = contactAt, followed // another node has named it since
		return
	}
	among := len(n.Members()) + len(n.unreplaced()) + 1
	n.missing = append(n.missing, absence{Peer: p.Peer, givenUpAt: n.clock.now, contactAt: contactAt, followed: followed, among: among})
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

// checkQuorum pings the other nodes, counts those that answer, and lets the leases lapse if they
// are too few.
func (n *Node) checkQuorum() {
	if !n.needsQuorum() {
		return
	}
	q := &n.quorum
	if q.lasting && n.clock.now >= q.until {
		q.lasting = false
		for _, c := range n.allClaims() {
			n.lapseWithoutQuorum(c)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(q.expiries)) {
		if n.hasExpired(number) {
			n.failRequests(number, highlander.ErrLeaseLost)
		}
	}

	var reachedAt []time.Duration
	for _, p := range n.peers {
		if p == n.self || p.presence == gone {
			continue
		}
		n.ping(p)
		// A slow node counts: its machine accepts the check, so it is on this side.
		if at := max(p.answeredAt, p.acceptedAt); n.clock.now-at < n.peerTimeout {
			reachedAt = append(reachedAt, at)
		}
	}
	if q.reached = 1 + len(reachedAt); !n.hasQuorum() {
		return
	}

	slices.Sort(reachedAt)
	q.until = max(q.until, reachedAt[q.reached-n.self.Quorum]+n.peerTimeout)
	if !q.lasting {
		q.lasting, q.since = true, n.clock.now
	}
	n.submitWithheld()
}
