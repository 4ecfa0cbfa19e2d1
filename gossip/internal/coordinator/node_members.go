package coordinator

import (
	"slices"
	"time"
)

// This file routes news of other nodes, and the passing of time, to members, detector, absences
// and outsiders.

// Listed reports that memberlist considers a node alive.
func (n *Node) Listed(q Peer) {
	// A migration can be over before the news of its start has arrived. If it were a member again,
	// its second end would count as a death, and its folder would be awaited after a power failure.
	if n.members.hasLeft(q.Name) {
		return
	}
	p := n.members.markListed(q, n.clock.now)
	n.notePresent(p)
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
	wasOutsider := n.outsiders.noteEnded(name)
	aliveAt := n.members.mayHaveLivedUntil(name, n.clock.now)
	p := n.members.markEnded(name, n.clock.now)
	if p != nil {
		n.dropPeer(p, aliveAt)

		// The next process of that host may give an outsider a quorum, which this node would not learn of.
		if !n.quorum.isPossibleAmong(&n.members) && !n.outsiders.haveAllLapsed(n.clock.now) {
			n.outsiders.noteCutOff()
		}
	}

	// The followers have had no stream with that node, so a refusal would not convince them.
	if (p != nil || wasOutsider) && n.quorum.isRequired() && n.members.isCoordinator() {
		n.sendToFollowers(Message{Ended: []string{name}})
	}
}

// Refused reports that the port of a node refuses connections and packets. bySibling says that it
// refuses another node of its own host, too.
//
// A firewall can do that to a node that runs on. So a refusal means nothing while the node's stream is
// open, and with a quorum it proves an end only if that stream has ended with its process, or if no
// firewall between the hosts can be the cause.
func (n *Node) Refused(name string, bySibling bool) {
	p := n.members.find(name)
	isProof := bySibling || (p != nil && (p.contact.hungUp || p.SameHost(n.members.self.Peer)))
	switch {
	case p != nil && n.hasStreamWith(p):
	case isProof || !n.quorum.isRequired():
		n.Ended(name)
	default:
		n.absences.noteEnded(name) // it is not reported as missing any more, but stays an outsider
	}
}

// Leaving reports that a node has said in a packet that it shuts down. If there is a stream, the node's
// last messages may still be on their way, and end with the same news.
func (n *Node) Leaving(name string) {
	if p := n.members.find(name); p != nil && !n.hasStreamWith(p) {
		n.Left(name)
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
}

// Referred reports the coordinator of a node that this node joins. If that coordinator is new, memberlist
// may not report it yet, and this node could become a second coordinator when the joined node ends.
func (n *Node) Referred(coordinator Peer) { n.members.learn(coordinator, n.clock.now) }

func (n *Node) heardFrom(p *peer) {
	if p.presence == gone || p.presence == rumored {
		n.members.setPresence(p, met, n.clock.now)
		n.notePresent(p)
	}
	p.contact.noteHeard(n.clock.now)
}

func (n *Node) notePresent(p *peer) {
	n.absences.notePresent(p.Peer)
	n.outsiders.notePresent(p.Peer)
}

// Accepted reports that the machine of a node has accepted a check, which the node has not
// answered yet. The driver repeats the report for as long as that connection is open.
func (n *Node) Accepted(name string) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAccepted(n.clock.now)
	}
}

// Starved reports that this process lacks CPU time or file descriptors, so that the silence
// of other nodes proves little. The driver repeats the report while that lasts.
func (n *Node) Starved() { n.detector.noteStarved(n.clock.now) }

// Idled reports how long the driver has not run. During a stall, other nodes may have taken over this
// node's leases, so this node belongs to no group until a stream shows that it has not timed out.
func (n *Node) Idled(pause time.Duration) {
	if pause > n.detector.timeout {
		n.outsiders.noteCutOff()
	}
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
	contactAt := n.members.lastContact(p)
	n.outsiders.add(p, contactAt, n.members.isCoordinator() && n.groups.leads(p), n.clock.now)
	n.members.markGone(p, n.clock.now)
	n.absences.add(p, contactAt, &n.members, n.clock.now)
	if !n.quorum.isPossibleAmong(&n.members) {
		n.outsiders.noteCutOff()
	}
	n.dropPeer(p, contactAt)
}

// dropPeer removes the group, the stream and the claims of a peer that is gone.
func (n *Node) dropPeer(p *peer, contactAt time.Duration) {
	n.outsiders.noteLost(p, contactAt, !slices.ContainsFunc(n.members.present(), p.SameHost))
	n.groups.remove(p)
	n.close(n.followers.detach(p))
	n.list.removeAll(p)
}
