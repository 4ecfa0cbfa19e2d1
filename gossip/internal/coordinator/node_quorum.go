package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file routes pings and contacts to quorum and outsiders.

// Pinged reports a ping from a node, and returns whether to answer it. An answer extends the leases of
// that node, so this node must remember the contact.
func (n *Node) Pinged(name string) (sender Peer, answer bool) {
	p := n.members.find(name)
	if p == nil || p.presence == gone {
		return Peer{}, false
	}
	p.contact.noteContact(n.clock.now)
	return p.Peer, true
}

// Answered reports that a node has answered a ping or a check that was sent at a time.
func (n *Node) Answered(name string, askedAt time.Duration) {
	if p := n.members.find(name); p != nil {
		p.contact.noteAnswer(n.detector.answerTime(askedAt, n.clock.now), n.clock.now)
	}
}

// checkQuorum lets the leases lapse if the quorum has been out of reach for too long. Then it pings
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

// refreshContacts asks the followers for a new Hello when the leases of an outsider should have lapsed.
// Grants wait for the answers, which show whether a follower has kept those leases alive.
func (n *Node) refreshContacts() {
	lapse := n.outsiders.lastLapse(n.clock.now)
	for _, p := range n.members.peers {
		if p.follower.isConnected() && p.follower.claimsKnown && p.follower.helloAt < lapse {
			n.askForClaims(p)
		}
	}
}

// confirmContacts draws the conclusions from a complete list, and tells the followers. They cannot draw
// them from their pings, because a peer that answers may be extending the leases of a holder that only
// this peer knows.
func (n *Node) confirmContacts() {
	if !n.quorum.isRequired() {
		return
	}
	for _, p := range n.members.peers {
		if n.members.awaitsClaims(p) { // the list is complete without a slow peer, but the contacts are not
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

// contacts returns Message.Contacts, with the last contacts with some peers. It is nil without a quorum.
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

// adoptContacts takes over the conclusions of the coordinator.
func (n *Node) adoptContacts(m Message) {
	switch {
	case m.Contacts != nil:
		n.receiveContacts(m.Contacts, false)
		n.outsiders.adoptLapses(m.Contacts)
	case m.Group != "" && n.quorum.isPossibleAmong(&n.members):
		// Release 0.5 sends no contacts, but it too announces its group only when its list is complete.
		n.outsiders.noteComplete(n.clock.now)
	}
}

// receiveContacts merges what another node knows of the outsiders. isOwnGroup says that this node has
// been its coordinator.
func (n *Node) receiveContacts(r *Contacts, isOwnGroup bool) {
	for _, c := range r.Nodes {
		if !n.members.accountsFor(c.Name, c.Addr) {
			n.outsiders.entry(c.Name, c.Addr, n.clock.now).noteContact(n.clock.toLocal(c.At), isOwnGroup)
		}
	}

	// On a side that is too small, the sender may just not have noticed the netsplit yet.
	if r.CompleteSince != 0 && n.quorum.isPossibleAmong(&n.members) {
		n.outsiders.noteComplete(n.clock.toLocal(r.CompleteSince))
	}
}
