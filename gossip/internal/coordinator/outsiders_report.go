package coordinator

import "time"

// This file contains what the nodes tell each other about the outsiders: see Contacts.

// report returns this node's knowledge of the outsiders, to be sent to another node.
func (out *outsiders) report(m *members, q *quorum, clk clock) *Contacts {
	r := &Contacts{IsReturning: q.isLost()}
	for _, o := range out.known {
		// An outsider never lapses while a follower still answers it, so the followers may have to shun it (rule
		// Shun). If its leases are unknown, it is shunned at once, because it would block the grants of other ids
		// forever. If its leases are known, the only harm is that it keeps leases under which it cannot save. It
		// then gets some time to return first, because the fault may be the coordinator's. If the members are not
		// alike, the coordinator cannot step back, and that time is unlimited.
		mayReturn := o.isListed && (clk.now-o.lastMessageAt < 2*out.timeout || !m.areAlike)
		isInTheWay := !out.isSole() || !o.hasLapsed && !mayReturn
		r.Nodes = append(r.Nodes, Contact{
			Name: o.name, Addr: o.addr, At: clk.toCluster(o.contactAt), Missing: true, HasLapsed: o.hasLapsed,
			Shun: isInTheWay && m.isCoordinator() && q.isReached(),
		})
	}
	if out.isSole() {
		r.CompleteSince = clk.toCluster(out.completeSince)
	}
	return r
}

// mergeReport merges msg.Contacts, the report of another node. Each node that it names becomes an outsider,
// except for members and for nodes that are known to have ended.
func (out *outsiders) mergeReport(msg Message, m *members, clk clock) {
	for _, c := range msg.Contacts.Nodes {
		if !m.accountsFor(c.Name, c.Addr) {
			out.noteContact(out.getOrAdd(c.Name, c.Addr, clk.now), clk.toLocal(c.At), c.HasLapsed)
		}
	}
}

// inherit makes a follower settled, after a report of the sole coordinator that was sent at the given time.
func (out *outsiders) inherit(completeSince, sentAt, now time.Duration) {
	out.mayLackAnnouncement = false
	if out.isSettled(now) {
		out.completeSince = min(out.completeSince, completeSince)
		return
	}
	// A node that has just started may need a moment to reach its own quorum, which then keeps it settled.
	out.completeSince, out.settledUntil = completeSince, sentAt+out.margin()
}

// receiveFromCoordinator applies msg.Contacts on a follower.
func (out *outsiders) receiveFromCoordinator(msg Message, m *members, clk clock) {
	out.mergeReport(msg, m, clk)
	if since := msg.Contacts.CompleteSince; since != 0 {
		out.inherit(clk.toLocal(since), clk.toLocal(msg.Clock), clk.now)
	}

	// The report omits an outsider that the coordinator has not timed out. That outsider may still have a quorum,
	// so its hasLapsed becomes false.
	for i, o := range out.known {
		out.known[i].hasLapsed = msg.Contacts.find(o.name).HasLapsed
	}

	shunned := map[string]time.Duration{}
	for _, c := range msg.Contacts.Nodes {
		if since, ok := out.shunnedSince[c.Name]; c.Shun && ok {
			shunned[c.Name] = since
		} else if c.Shun {
			shunned[c.Name] = clk.now
		}
	}
	out.shunnedSince = shunned
}

func (out *outsiders) shuns(name string) bool {
	_, ok := out.shunnedSince[name]
	return ok
}

// lastAnswer returns the latest time from which p may count an answer of this node towards its quorum. contactAt
// is the last contact with p.
func (out *outsiders) lastAnswer(p *peer, contactAt time.Duration) time.Duration {
	return max(out.untilShunned(p.Name, contactAt), p.contact.answerCountsAt)
}

// untilShunned limits the time of an answer to the time at which this node began to shun the named node.
func (out *outsiders) untilShunned(name string, at time.Duration) time.Duration {
	if since, ok := out.shunnedSince[name]; ok {
		return min(at, since)
	}
	return at
}

// tryShare reports whether it is time for the coordinator to send Message.Contacts to the followers, and if
// so sets sharedAt. The message is repeated once per time-out, because a follower that has lost its quorum for a
// moment is no longer settled.
func (out *outsiders) tryShare(now time.Duration) bool {
	if now-out.sharedAt < out.timeout {
		return false
	}
	out.sharedAt = now
	return true
}
