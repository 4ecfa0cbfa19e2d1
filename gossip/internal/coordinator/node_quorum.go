package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file applies only to a cluster with a quorum. It handles the pings, and the reports in which a node
// says when it last heard from each other node. It updates Node.quorum and Node.outsiders.

// Pinged tells this node that the named node has pinged it, and returns whether the driver should answer. An
// answer extends the sender's leases, so Pinged records the time as the sender's last contact. If the sender
// later times out, that time determines when its leases expire (rule Last contact).
func (n *Node) Pinged(name string) (sender Peer, answer bool) {
	p := n.members.find(name)
	if p == nil || p.presence == gone {
		return Peer{}, false
	}
	p.contact.noteContact(n.clock.now)
	return p.Peer, true
}

// Answered tells this node that the named node has answered a ping or a check. askedAt is the local time at
// which this node sent the ping or check.
func (n *Node) Answered(name string, askedAt time.Duration) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAnswer(n.detector.answerTime(askedAt, n.clock.now), n.clock.now)
	}
}

// checkQuorum marks this node's leases as lapsed if no quorum of hosts has answered within the last time-out.
// It then pings the other hosts, and counts the hosts that have answered.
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
// An outsider's leases lapse one time-out after the last answer to its pings. A follower may have given that
// answer without the coordinator knowing. So the coordinator waits until one time-out after the last contact
// that it knows of, and then asks each follower for a Hello. The Hello says when the follower last heard from
// the outsider. Grants wait for these Hellos (rule Last contact).
func (n *Node) refreshContacts() {
	lapse := n.outsiders.lastLapse(n.clock.now)
	for _, p := range n.members.peers {
		if p.follower.isConnected() && p.follower.claimsKnown && p.follower.helloAt < lapse {
			n.askForClaims(p)
		}
	}
}

// confirmContacts decides which outsiders' leases have lapsed, and sets outsiders.completeSince. It sends both
// results to the followers. Call it only on a coordinator whose list is complete.
//
// A follower cannot derive these results from its own pings. A peer that answers the follower may also be
// answering a holder that only this peer knows, and so be extending that holder's leases. The coordinator learns
// of such a holder from the peer's Hello.
func (n *Node) confirmContacts() {
	if !n.quorum.isRequired() {
		return
	}
	for _, p := range n.members.peers {
		// The list is complete, so only a slow peer can still owe its claims (rule Skip slow). Without a Hello
		// from that peer, this node does not know when the peer last answered an outsider. Assume that the peer
		// did so until its last contact with this node.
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

// contacts builds the report for Message.Contacts, or returns nil if no quorum is configured. The report
// contains each outsider's last contact with any node of this side, and each given peer's last contact with this
// node.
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
