package coordinator

import (
	"slices"
	"time"
)

// maxUnknownStop limits the time to stop that a grant allows for a possible holder that this side has never
// heard of. A child may be configured with unlimited time to stop. Without this limit, its id would never be
// granted while such a holder cannot be ruled out.
const maxUnknownStop = 5 * time.Minute

// outsiders decides how long the coordinator must delay a grant if a quorum is configured. During a netsplit,
// the child of a free id may still run on an outsider, a node on the other side.
//
// An outsider keeps its leases only while a quorum of hosts answers its pings. Any two quorums share a host,
// so the outsider needs answers from this side. Its leases therefore lapse at most one time-out after its last
// contact with any node of this side. It is not enough to know its last contact with the coordinator: on a
// flapping link, a follower may have answered seconds later (rule Last contact).
//
// The nodes pass their contact times on to each other, so that the times are not lost when a rolling deploy
// replaces the nodes. Where a time is unknown, the nodes assume the worst case (rule Assume the worst):
//
//   - A peer that has ended answered the outsiders until its end.
//   - A peer that has timed out answered the outsiders until its last contact with this node.
//   - If all nodes of this side have restarted, they know nothing about the hosts outside this side. Those
//     hosts had a quorum until this side reached its own quorum.
type outsiders struct {
	timeout time.Duration // PeerTimeout, except in tests

	known []outsider // each name appears once

	// lostAt is the latest time at which a peer that is now gone may have answered a ping. That ping may have
	// come from any node, and the peer can no longer report from which. So when a node becomes an outsider by
	// timing out, add assumes that it had a contact at lostAt.
	lostAt time.Duration

	// completeSince is the time from which this side has known of every node that can reach a quorum. Until
	// then, a node that is neither a peer nor an outsider may have extended its leases. Grants must wait for
	// those leases to expire.
	//
	// completeSince is set to never when this node starts and when it is cut off, because this node cannot rule
	// out an unknown holder then.
	completeSince time.Duration

	// sharedAt is when tryShare last allowed the coordinator to send Message.Contacts to its followers.
	sharedAt time.Duration
}

// outsider is a node that some node of this side has timed out, and whose process is not known to have ended.
type outsider struct {
	name, addr string
	since      time.Duration // when this node first recorded the outsider
	contactAt  time.Duration // the outsider's last known or assumed contact with any node of this side
	hasLapsed  bool          // the coordinator has confirmed that a whole time-out has passed since contactAt

	// otherGroupUntil is the latest time at which the outsider may have followed another coordinator. That
	// coordinator may have granted the outsider leases that this node does not know of. The value is longAgo if
	// the outsider is only known to have followed this node.
	otherGroupUntil time.Duration
}

func newOutsiders(timeout time.Duration) outsiders {
	return outsiders{timeout: timeout, lostAt: longAgo, completeSince: never}
}

// margin is how long grants still wait after an outsider's lease has expired. It gives the outsider time to
// kill a child that has not stopped by itself.
func (out *outsiders) margin() time.Duration { return out.timeout / 4 }

// getOrAdd returns the outsider with the given name, adding it if it is unknown.
func (out *outsiders) getOrAdd(name, addr string, now time.Duration) *outsider {
	i := slices.IndexFunc(out.known, func(o outsider) bool { return o.name == name })
	if i < 0 {
		i = len(out.known)
		out.known = append(out.known, outsider{name: name, addr: addr, since: now, contactAt: longAgo, otherGroupUntil: longAgo})
	}
	return &out.known[i]
}

// noteContact records that the outsider was in contact with this side at the given time, which extends its
// leases. isOwnGroup is true if the outsider was then in the group that this node coordinates. In that case, no
// other coordinator can have granted it a lease at that time.
func (o *outsider) noteContact(at time.Duration, isOwnGroup bool) {
	if at <= o.contactAt {
		return
	}
	o.contactAt, o.hasLapsed = at, false
	if !isOwnGroup {
		o.otherGroupUntil = at
	}
}

// add records that p has timed out. wasFollower is true if this node was p's coordinator until then.
func (out *outsiders) add(p *peer, contactAt time.Duration, wasFollower bool, now time.Duration) {
	out.getOrAdd(p.Name, p.Addr, now).noteContact(max(contactAt, out.lostAt), wasFollower)
}

// noteLost handles a peer p that has ended or timed out. p can no longer report when it last answered an
// outsider's ping, so noteLost assumes that p answered the outsiders until contactAt. wasLastOfHost is true if
// no other node of p's host is present.
func (out *outsiders) noteLost(p *peer, contactAt time.Duration, wasLastOfHost bool) {
	out.lostAt = max(out.lostAt, contactAt)
	for i := range out.known {
		// Each assumed contact postpones the grant of the outsider's ids. A series of short-lived processes on
		// one host could thus postpone it forever. So ignore p if it arrived after the outsider was recorded,
		// unless p was the last node of its host.
		if o := &out.known[i]; !o.hasLapsed && (wasLastOfHost || p.arrivedAt <= o.since) {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// noteSlow handles a slow peer, which cannot report when it last answered an outsider's ping. The peer is
// assumed to have answered the outsiders until contactAt, its last contact with this node.
//
// The peer may in fact be cut off from this node, and still be answering the outsiders. It then looks slow if a
// proxy accepts connections on its behalf. The assumption is safe in that case too. Grants wait for at least one
// time-out after contactAt, and by then the peer no longer counts for this node's quorum. If this node still has
// a quorum, that quorum does not include the peer, so the outsiders need answers from another host of this side
// as well.
func (out *outsiders) noteSlow(contactAt time.Duration) {
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// confirmLapses sets hasLapsed for each outsider that no node of this side has heard from for a whole time-out.
//
// Call it only on a coordinator that reaches its quorum, and only when the contact times are up to date. They
// are up to date once each follower has sent the Hello that Node.refreshContacts requests. For a slow follower,
// which cannot send a Hello, call noteSlow instead of waiting.
func (out *outsiders) confirmLapses(now time.Duration) {
	for i, o := range out.known {
		out.known[i].hasLapsed = o.contactAt+out.timeout <= now
	}
}

// adoptLapses runs on a follower, and copies each outsider's hasLapsed from the coordinator's report r. The
// report omits an outsider that the coordinator has not timed out. That outsider may still have a quorum, so its
// hasLapsed becomes false.
func (out *outsiders) adoptLapses(r *Contacts) {
	for i, o := range out.known {
		out.known[i].hasLapsed = r.find(o.name).HasLapsed
	}
}

// haveAllLapsed reports whether all leases outside this side have lapsed. That covers the outsiders, and also
// any nodes that this side has never heard of.
func (out *outsiders) haveAllLapsed(now time.Duration) bool {
	return out.completeSince <= now-out.timeout && !slices.ContainsFunc(out.known, func(o outsider) bool { return !o.hasLapsed })
}

// notePresent removes q from the outsiders. It also removes any outsider with q's address, because that
// process must have ended if q now listens there.
func (out *outsiders) notePresent(q Peer) {
	out.known = slices.DeleteFunc(out.known, func(o outsider) bool { return o.name == q.Name || o.addr == q.Addr })
}

func (out *outsiders) noteEnded(name string) (wasKnown bool) {
	before := len(out.known)
	out.known = slices.DeleteFunc(out.known, func(o outsider) bool { return o.name == name })
	return len(out.known) < before
}

// noteCutOff records that this node may have been cut off from the cluster. Nodes may then join the other side
// and get leases there without this node hearing of them, so noteCutOff resets completeSince.
func (out *outsiders) noteCutOff() { out.completeSince = never }

// noteComplete records that, from the given time on, every node that can reach a quorum is known to this side.
// An unknown node cannot have extended its leases after that time. An earlier completeSince stays unchanged.
func (out *outsiders) noteComplete(since time.Duration) {
	if since < out.completeSince {
		out.completeSince, out.sharedAt = since, longAgo
	}
}

// tryShare reports whether it is time for the coordinator to send Message.Contacts to the followers, and if
// so sets sharedAt. The message is repeated once per time-out, because a follower that was cut off has
// discarded Contacts.CompleteSince and needs it again.
func (out *outsiders) tryShare(now time.Duration) bool {
	if now-out.sharedAt < out.timeout {
		return false
	}
	out.sharedAt = now
	return true
}

func (out *outsiders) expire(now time.Duration) {
	out.known = slices.DeleteFunc(out.known, func(o outsider) bool { return now-o.contactAt > MissFor })
}

// report returns this node's knowledge of the outsiders, to be sent to another node.
func (out *outsiders) report(clk clock) *Contacts {
	r := &Contacts{}
	for _, o := range out.known {
		r.Nodes = append(r.Nodes, Contact{Name: o.name, Addr: o.addr, At: clk.toCluster(o.contactAt), Missing: true, HasLapsed: o.hasLapsed})
	}
	if out.completeSince != never {
		r.CompleteSince = clk.toCluster(out.completeSince)
	}
	return r
}

// mergeReport merges the contact times in r, the report of another node. Each node that r names becomes an
// outsider, except for members and for nodes that are known to have ended. isOwnGroup is true if the sender of r
// is in the group that this node coordinates.
func (out *outsiders) mergeReport(r *Contacts, isOwnGroup bool, m *members, q *quorum, clk clock) {
	for _, c := range r.Nodes {
		if !m.accountsFor(c.Name, c.Addr) {
			out.getOrAdd(c.Name, c.Addr, clk.now).noteContact(clk.toLocal(c.At), isOwnGroup)
		}
	}

	// Ignore the sender's CompleteSince while this side has too few hosts for a quorum. This side may be cut
	// off, so that nodes it has never heard of can reach a quorum. The sender may not have noticed the netsplit
	// yet.
	if r.CompleteSince != 0 && q.isPossibleAmong(m) {
		out.noteComplete(clk.toLocal(r.CompleteSince))
	}
}

// receiveFromCoordinator updates a follower's outsiders and completeSince from a message of the coordinator.
func (out *outsiders) receiveFromCoordinator(msg Message, m *members, q *quorum, clk clock) {
	switch {
	case msg.Contacts != nil:
		out.mergeReport(msg.Contacts, false, m, q, clk)
		out.adoptLapses(msg.Contacts)
	case msg.Group != "" && q.isPossibleAmong(m):
		// A coordinator of release 0.5 does not send Contacts, and so never reports completeSince. But it
		// announces its group only after it has received the claims of all nodes, which is when a newer
		// coordinator sets completeSince. So use the time of the announcement instead.
		out.noteComplete(clk.now)
	}
}

// lastLapse returns the latest expected lapse that is not in the future, or longAgo if there is none. An
// outsider's leases are expected to lapse one time-out after its contactAt.
//
// The leases may in fact last longer, because a follower may have answered the outsider after contactAt. The
// coordinator can confirm the lapse only when each follower has sent a Hello after the returned time.
func (out *outsiders) lastLapse(now time.Duration) time.Duration {
	last := longAgo
	for _, o := range out.known {
		if lapse := o.contactAt + out.timeout; lapse <= now {
			last = max(last, lapse)
		}
	}
	return last
}

// vacancy is what the coordinator knows about the previous lease of a free id.
type vacancy struct {
	record     Record
	since      time.Duration // when the previous lease is known to have ended; longAgo if that is unknown
	stopWithin time.Duration // how long the id's child may take to stop
}

// stoppedBy returns the time by which the child of the free id that v describes must have stopped on all nodes
// outside this side. Call it only while this node reaches its quorum.
func (out *outsiders) stoppedBy(v vacancy, now time.Duration) time.Duration {
	// mayBeUnrecorded reports whether a node outside this side may hold the id under a lease that is missing
	// from the id's record. until is the latest time at which that node may have followed another coordinator,
	// which could have granted such a lease.
	//
	// No such lease exists if the id was still held on this side after that time plus the margin, because a
	// coordinator does not grant an id that may be held elsewhere.
	mayBeUnrecorded := func(until time.Duration) bool { return until != longAgo && v.since <= until+out.margin() }
	wait := out.timeout + out.margin()

	// A node that this side has never heard of may have extended a lease until completeSince. Node.Wait may call
	// this method before completeSince has been determined, while it is still set to never. Use now in that
	// case.
	stopped := longAgo
	if complete := min(out.completeSince, now); mayBeUnrecorded(complete) {
		stopped = complete + wait + min(v.stopWithin, maxUnknownStop)
	}
	for _, o := range out.known {
		if v.record.isUnreleasedBy(o.name) || mayBeUnrecorded(o.otherGroupUntil) {
			stopped = max(stopped, o.contactAt+wait+v.stopWithin)
		}
	}
	return stopped
}
