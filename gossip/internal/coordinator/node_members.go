package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file routes news of other nodes, and the passing of time, to members, detector, absences
// and quorum.

// Listed reports that memberlist considers a node alive.
func (n *Node) Listed(q Peer) {
	p := n.members.markListed(q, n.clock.now)
	n.absences.notePresent(p.Peer)
	n.setAddr(p, q.Addr)
}

// ListedUnreadable reports that memberlist considers a node alive whose description this node
// cannot parse. That node may hold any id, so no id is granted while it is listed.
func (n *Node) ListedUnreadable(name string) { n.members.markUnreadable(name) }

// AddrChanged reports the address of a node, which may have changed.
func (n *Node) AddrChanged(q Peer) {
	if n.members.isUnreadable(q.Name) {
		n.Listed(q)
	}
	if p := n.members.find(q.Name); p != nil {
		n.setAddr(p, q.Addr)
	}
}

// setAddr notes the address of a peer. A stream to its old address is dead.
func (n *Node) setAddr(p *peer, addr string) {
	if changed := n.members.setAddr(p, addr); changed && p == n.members.coordinator {
		n.disconnect()
	}
}

// SetAddr changes the address at which others reach this node.
func (n *Node) SetAddr(addr string) {
	n.members.setAddr(n.members.self, addr)
	n.disconnect()
}

// Failed reports that memberlist considers a node dead.
func (n *Node) Failed(name string) { n.members.markFailed(name, n.clock.now) }

// Ended reports that the process of a node has ended.
func (n *Node) Ended(name string) {
	n.absences.noteEnded(name)
	if p := n.members.markEnded(name, n.clock.now); p != nil {
		n.dropPeer(p)
	}
}

// Left reports that a node has ended its leases and shut down cleanly.
func (n *Node) Left(name string) {
	n.members.markLeft(name)
	n.Ended(name)
}

// Heard reports a greeting or an answer from node q.
func (n *Node) Heard(q Peer, clock int64) {
	n.clock.catchUp(clock)
	p := n.members.learn(q, n.clock.now)
	n.setAddr(p, q.Addr)
	n.heardFrom(p)
	p.contact.noteAnswer(n.clock.now)
}

func (n *Node) heardFrom(p *peer) {
	if p.presence == gone || p.presence == rumored {
		n.members.setPresence(p, met, n.clock.now)
		n.absences.notePresent(p.Peer)
	}
	p.contact.resetAnswerTimer(n.clock.now)
}

// Answered reports that a node has answered a ping.
func (n *Node) Answered(name string) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAnswer(n.clock.now)
	}
}

// Accepted reports that the machine of a node has accepted a check, which the node has not
// answered yet. The driver repeats the report for as long as that connection is open.
func (n *Node) Accepted(name string) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAccepted(n.clock.now)
	}
}

// Connected reports that the machine of a node has accepted a connection that was dialed at a time.
func (n *Node) Connected(name string, dialedAt time.Duration) {
	if p := n.members.find(name); p != nil {
		p.contact.noteConnected(dialedAt)
	}
}

// Starved reports that this process lacks CPU time or file descriptors, so that the silence
// of other nodes proves little. The driver repeats the report while that lasts.
func (n *Node) Starved() { n.detector.noteStarved(n.clock.now) }

// Idled reports how long the driver has not run. During a stall, other nodes may have taken over this
// node's leases, so this node belongs to no group until a stream shows that it has not timed out.
func (n *Node) Idled(pause time.Duration) {
	switch n.detector.notePause(pause, n.members.peers, n.clock.now) {
	case shortStall:
		// The streams stay open, and the other ends have to show that they have kept them, too.
		n.upstream.startBacklog(n.Clock(), n.groups.own())
		n.groups.remove(n.members.self)
		// A coordinator that keeps stalling would never decide if it asked again before all answers.
		if !slices.ContainsFunc(n.members.peers, (*peer).owesHello) {
			n.askAllForClaims()
		}
	case longStall:
		// The other nodes have timed this node out, so all claims are sent again.
		n.groups.remove(n.members.self)
		n.disconnect()
		n.askAllForClaims()
	}
}

// checkPeers starts the checks that are due, and acts on the verdicts of the detector.
func (n *Node) checkPeers() {
	now := n.clock.now
	for _, p := range n.members.peers {
		if !n.members.awaitsClaims(p) {
			p.contact.resetClaimsTimer(now)
		}

		mustCheck := n.detector.mustCheck(p, &n.members, n.upstream.answered, now)
		report, recovered := n.detector.updateSlow(p, mustCheck, now)
		if report {
			n.ready.Slow = append(n.ready.Slow, p.Peer)
		}
		if recovered {
			n.list.reconsider(p) // its claims were skipped while it was slow
		}

		switch {
		case !mustCheck:
			p.contact.resetAnswerTimer(now)
		case n.detector.hasTimedOut(p, &n.members, now):
			n.timeOut(p)
			n.askAllForClaims() // a netsplit may have cut off other peers, too
		default:
			n.check(p)
		}
	}
	n.members.expire(now)
}

// check has the driver greet p, once a tick at most.
func (n *Node) check(p *peer) {
	if p.contact.tryCheck(n.clock.now) {
		n.ready.Check = append(n.ready.Check, p.Peer)
	}
}

// timeOut makes a peer that has not answered in time a missing node.
func (n *Node) timeOut(p *peer) {
	followed := n.members.isCoordinator() && n.groups.leads(p)
	n.members.markGone(p, n.clock.now)
	n.absences.add(p, followed, &n.members, n.clock.now)
	n.dropPeer(p)
}

// dropPeer removes the group, the stream and the claims of a peer that is gone.
func (n *Node) dropPeer(p *peer) {
	n.groups.remove(p)
	n.close(n.followers.detach(p))
	n.list.removeAll(p)
}

// checkQuorum lets the leases lapse if the quorum has been out of reach for too long. Then it pings
// the other nodes, and counts those that have answered.
func (n *Node) checkQuorum() {
	if !n.quorum.isRequired() {
		return
	}
	if n.quorum.endPeriod(n.clock.now) {
		for _, c := range n.claims.submitted() {
			n.lapseWithoutQuorum(c)
		}
	}
	for _, number := range n.claims.checkExpiries(n.clock.now) {
		n.failRequests(number, highlander.ErrLeaseLost)
	}

	for p := range n.members.others {
		n.probe(p)
	}
	n.connectToSlowHosts()
	n.quorum.count(&n.members, n.clock.now)
	if n.quorum.isReached() {
		for _, c := range n.claims.stopWithholding() {
			n.submitClaim(c)
		}
	}
}

func (n *Node) probe(p *peer) {
	ping, check := n.detector.probe(p, n.clock.now)
	if ping {
		n.ready.Ping = append(n.ready.Ping, p.Peer)
	}
	if check {
		n.check(p)
	}
}

func (n *Node) connectToSlowHosts() {
	for _, host := range n.members.hosts() {
		for _, p := range host {
			if !slices.Contains(host, n.members.self) && n.detector.tryConnect(p, host, n.clock.now) {
				n.ready.Connect = append(n.ready.Connect, p.Peer)
			}
		}
	}
}
