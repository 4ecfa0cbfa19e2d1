package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file handles the pings and contact reports of a cluster with a quorum. It updates quorum and
// outsiders.

// Pinged reports a ping from a node, and returns whether the driver should answer it. An answer extends the
// sender's leases, so the contact is recorded: if the sender times out later, the wait for its ids counts
// from here (rule Last contact).
func (n *Node) Pinged(name string) (sender Peer, answer bool) {
	p := n.members.find(name)
	if p == nil || p.presence == gone {
		return Peer{}, false
	}
	p.contact.noteContact(n.clock.now)
	return p.Peer, true
}

// Answered reports that a node has answered a ping or a check that this node sent at the local time askedAt.
func (n *Node) Answered(name string, askedAt time.Duration) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAnswer(n.detector.answerTime(askedAt, n.clock.now), n.clock.now)
	}
}

// checkQuorum lets this node's leases lapse if it has not reached a quorum for one time-out. It then pings
// the other hosts, and counts those that have answered.
func (n *Node) checkQuorum() {
	if !n.quorum.isRequired() {
		return
	}
	now := n.clock.now
	if n.quorum.endPeriod(now) {
		for _, c := range n.claims.submitted() {
			n.lapseWithoutQuorum(c)
		}
	}
	for _, number := range n.claims.checkExpiries(now) {
		n.failRequests(number, highlander.ErrLeaseLost)
	}

	n.probeHosts()
	n.quorum.count(&n.members, now)
	if n.quorum.isReached() {
		for _, c := range n.claims.stopWithholding() {
			n.submitClaim(c)
		}
	}
	n.refreshContacts()
}

func (n *Node) probeHosts() {
	rank := n.members.rankOnHost()
	for _, host := range n.members.hosts() {
		if slices.Contains(host, n.members.self) {
			continue
		}
		toPing, toCheck := n.detector.probe(host, rank, n.clock.now)
		for _, p := range toPing {
			if p.contact.tryPing(n.detector.timeout, n.clock.now) {
				n.ready.Ping = append(n.ready.Ping, p.Peer)
			}
		}
		for _, p := range toCheck {
			n.check(p)
		}
	}
}

// refreshContacts asks each follower for a new Hello once the leases of a timed-out node should have lapsed.
// The Hello reports the follower's last contact with that node, and so shows whether the follower has
// extended those leases by answering a ping. Grants wait for these Hellos (rule Last contact).
func (n *Node) refreshContacts() {
	lapse := n.outsiders.lastLapse(n.clock.now)
	for _, p := range n.members.peers {
		if p.follower.isConnected() && p.follower.claimsKnown && p.follower.helloAt < lapse {
			n.askForClaims(p)
		}
	}
}

// confirmContacts runs on a coordinator that knows the claims of all nodes. It determines whose leases have
// lapsed, and since when no unknown node can have had a quorum, and sends both results to the followers. A
// follower cannot determine this from its own pings, because a peer that answers them may also be extending
// the leases of a holder that only this peer knows.
func (n *Node) confirmContacts() {
	if !n.quorum.isRequired() {
		return
	}
	for _, p := range n.members.peers {
		if n.members.awaitsClaims(p) { // p is slow: grants may proceed without its claims, but its contacts are unknown
			n.outsiders.noteSlow(n.members.lastContact(p))
		}
	}

	now := n.clock.now
	if n.quorum.isReached() {
		n.outsiders.noteComplete(now)
		n.outsiders.confirmLapses(now)
	}
	if n.quorum.hasAllHosts(&n.members) {
		n.outsiders.noteComplete(longAgo)
	}
	if n.outsiders.tryShare(now) {
		n.sendToFollowers(Message{Contacts: n.contacts(nil)})
	}
}

// contacts returns the value for Message.Contacts: this node's last contact with each outsider, and with each
// of the given peers. It returns nil if no quorum is configured.
func (n *Node) contacts(peers []*peer) *Contacts {
	if !n.quorum.isRequired() {
		return nil
	}
	r := n.outsiders.report(n.clock)
	for _, p := range peers {
		if p != n.members.self && p.presence != gone {
			r.Nodes = append(r.Nodes, Contact{Name: p.Name, Addr: p.Addr, At: n.clock.toCluster(n.members.lastContact(p))})
		}
	}
	return r
}
