package coordinator

import (
	"slices"
	"time"
)

// maxUnknownStop limits how long the coordinator waits for a child to stop on a host that no node of this side
// has met. A child may be configured with unlimited time to stop, and without this limit its id would never be
// granted.
const maxUnknownStop = 5 * time.Minute

// outsiders decides how long the coordinator must delay a grant if a quorum is configured. During a netsplit,
// the child of a free id may still run on an outsider, a node on the other side. In this file, "this side"
// means this node and the nodes that the netsplit has not separated from it.
//
// An outsider keeps its leases only while a quorum of hosts answers its pings. Any two quorums share a host,
// so the outsider needs answers from this side. Its leases therefore lapse at most one time-out after its last
// contact with any node of this side. It is not enough to know its last contact with the coordinator: on a
// flapping link, a follower may have answered seconds later (rule Last contact).
//
// The nodes pass their contact times on to each other, so that the times survive a rolling deploy. Where a time
// is unknown, they assume the worst case (rule Assume the worst). A peer that has ended is assumed to have
// answered the outsiders until its end. A peer that has timed out is assumed to have answered them until its
// last contact with this node. After all nodes of this side have restarted, they know nothing about the absent
// hosts. Those hosts are assumed to have had a quorum until this side reached its own quorum.
type outsiders struct {
	timeout time.Duration // PeerTimeout, except in tests

	known []outsider // each name appears once

	// lostAt is the latest time at which a peer that is now gone may have answered a ping. That peer can no
	// longer report whom it answered. So if another node times out later, its last contact is taken to be no
	// earlier than lostAt.
	lostAt time.Duration

	// completeSince is the time since which no unknown node can reach a quorum. An unknown node is one that
	// this side has never heard of, so it is neither a peer nor an outsider. Such a node may have extended its
	// leases until completeSince, and grants must wait for those leases to expire. The value is the constant
	// never while an unknown node might still reach a quorum: at the start, and after this node was cut off.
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
	// coordinator may have granted it leases that this node does not know of. The value is longAgo if the
	// outsider was in the group that this node coordinates at each of its contacts.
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

// noteLost handles a peer that has ended or timed out, and so can no longer report when it last answered an
// outsider's ping. The peer is assumed to have answered the outsiders until contactAt.
//
// This assumption postpones the take-over of the outsiders' ids, so a series of short-lived processes could
// postpone it forever. To prevent that, noteLost leaves an outsider unchanged if p arrived only after that
// outsider was recorded, and another node is still present on p's host.
func (out *outsiders) noteLost(p *peer, contactAt time.Duration, wasLastOfHost bool) {
	out.lostAt = max(out.lostAt, contactAt)
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed && (wasLastOfHost || p.arrivedAt <= o.since) {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// noteSlow handles a slow peer, which cannot report when it last answered an outsider's ping. The peer is
// assumed to have answered the outsiders until contactAt, its last contact with this node.
//
// The peer may in fact still be answering them, because a peer behind a proxy also looks slow when it is cut
// off from this node. The assumption is safe even then. It delays grants for at least one time-out after
// contactAt, and by then the peer's last answer is too old to count for this node's quorum. So the grants
// proceed only if this node has a quorum without the peer.
func (out *outsiders) noteSlow(contactAt time.Duration) {
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// confirmLapses sets hasLapsed for each outsider that no node of this side has heard from for a whole time-out.
// Call it only on a coordinator that reaches its quorum. The contact times must be up to date: every follower
// must have reported its times in a new Hello, which Node.refreshContacts requests. A slow follower cannot
// report, so call noteSlow for it first.
func (out *outsiders) confirmLapses(now time.Duration) {
	for i, o := range out.known {
		out.known[i].hasLapsed = o.contactAt+out.timeout <= now
	}
}

// adoptLapses runs on a follower, and copies each outsider's hasLapsed from the coordinator's report r. An
// outsider that is not in the report may still be following the coordinator, so its hasLapsed becomes false.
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

// noteCutOff records that this node may have been cut off from the cluster. From now on, nodes that it has
// never heard of might reach a quorum and hold leases.
func (out *outsiders) noteCutOff() { out.completeSince = never }

// noteComplete records that, since the given time, a node that this side has never heard of cannot have reached
// a quorum. If an earlier time is already recorded, noteComplete keeps it.
func (out *outsiders) noteComplete(since time.Duration) {
	if since < out.completeSince {
		out.completeSince, out.sharedAt = since, longAgo
	}
}

// tryShare reports whether the coordinator should send Message.Contacts to the followers now, and if so records
// the time. The message is due at once when noteComplete has changed completeSince. After that it is due once
// per time-out, because a follower discards its copy of completeSince when it is cut off.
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

// mergeReport merges the report r, in which another node says when it last heard from each node. Each node in r
// becomes an outsider, unless it is still a member or is known to have ended. isOwnGroup is true if the sender
// of r is in the group that this node coordinates.
func (out *outsiders) mergeReport(r *Contacts, isOwnGroup bool, m *members, q *quorum, clk clock) {
	for _, c := range r.Nodes {
		if !m.accountsFor(c.Name, c.Addr) {
			out.getOrAdd(c.Name, c.Addr, clk.now).noteContact(clk.toLocal(c.At), isOwnGroup)
		}
	}

	// With CompleteSince, the sender asserts that no node unknown to this side can reach a quorum. Do not
	// believe that while this side has too few hosts for a quorum. This side may be cut off, and the sender may
	// not have noticed yet.
	if r.CompleteSince != 0 && q.isPossibleAmong(m) {
		out.noteComplete(clk.toLocal(r.CompleteSince))
	}
}

// receiveFromCoordinator runs on a follower. It updates the outsiders and completeSince from a message of the
// coordinator.
func (out *outsiders) receiveFromCoordinator(msg Message, m *members, q *quorum, clk clock) {
	switch {
	case msg.Contacts != nil:
		out.mergeReport(msg.Contacts, false, m, q, clk)
		out.adoptLapses(msg.Contacts)
	case msg.Group != "" && q.isPossibleAmong(m):
		// A coordinator of release 0.5 does not send Contacts, and so never reports completeSince. But it
		// announces its group only after it has received the claims of all nodes. So use the time of that
		// announcement as completeSince.
		out.noteComplete(clk.now)
	}
}

// lastLapse returns the most recent time at which some outsider's leases should have lapsed, one time-out after
// its contactAt. It returns longAgo if that time has not come yet for any outsider.
//
// The lapse is not certain yet, because a follower may have answered the outsider after contactAt. The
// coordinator can confirm it only when each follower has sent a Hello after the returned time.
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
	// Another coordinator may have granted the id without this node learning of it. mayBeUnrecorded reports
	// whether such a lease can still exist, if that coordinator was active until the given time. It cannot if
	// the id's previous lease is known to have ended more than the margin after that time.
	mayBeUnrecorded := func(until time.Duration) bool { return until != longAgo && v.since <= until+out.margin() }
	wait := out.timeout + out.margin()

	// A node that this side has never heard of may have extended a lease until completeSince. While the
	// coordinator waits for claims, completeSince can still be the constant never. Node.Wait calls this method
	// even then, so use now as the upper limit.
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
