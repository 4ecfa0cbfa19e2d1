package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file handles the pings of a cluster with a quorum, and the reports in which nodes tell each other when
// they last heard from other nodes. It updates the parts quorum and outsiders.

// Pinged reports a ping from a node, and returns whether the driver should answer it. The sender keeps its
// leases only while its pings are answered, so Pinged records the time of this contact. If the sender times
// out later, the wait for its leases to expire counts from its last contact (rule Last contact).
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

// refreshContacts asks the followers for new Hellos, to find out whether an outsider's leases have lapsed.
//
// An outsider's leases lapse one time-out after the last answer to its pings. But a follower may have answered
// the outsider more recently than the coordinator knows. So when that time-out has passed by the coordinator's
// count, each follower must send a Hello, which says when that follower last heard from the outsider. Grants
// wait for these Hellos (rule Last contact).
func (n *Node) refreshContacts() {
	lapse := n.outsiders.lastLapse(n.clock.now)
	for _, p := range n.members.peers {
		if p.follower.isConnected() && p.follower.claimsKnown && p.follower.helloAt < lapse {
			n.askForClaims(p)
		}
	}
}

// confirmContacts determines two things, and sends both to the followers: which outsiders' leases have lapsed,
// and since when this side knows of every node that may have a quorum (see outsiders.completeSince). Call it
// only on a coordinator whose list is complete.
//
// A follower cannot determine these results itself. A peer that answers the follower's pings may also answer
// the pings of a holder that the follower does not know, and so extend that holder's leases.
func (n *Node) confirmContacts() {
	if !n.quorum.isRequired() {
		return
	}
	for _, p := range n.members.peers {
		// If p's claims are still awaited although the list is complete, p is slow (rule Skip slow). So p has
		// not reported when it last answered an outsider's ping. Assume that p answered the outsiders until
		// its last contact with this node.
		if n.members.awaitsClaims(p) {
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

// contacts returns the value for Message.Contacts: the time of each outsider's last contact with this side,
// and of each given peer's last contact with this node. It returns nil if no quorum is configured.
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
