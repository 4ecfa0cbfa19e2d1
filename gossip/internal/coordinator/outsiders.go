package coordinator

import (
	"slices"
	"time"
)

// maxUnknownStop limits how long the coordinator waits for a child to stop on a host that no node of this side
// has met. A child may be configured with unlimited time to stop, and without this limit its id would never be
// granted.
const maxUnknownStop = 5 * time.Minute

// outsiders decides how long a coordinator with a quorum must wait before it grants an id whose child may
// still run on an outsider, a node outside the coordinator's side of a netsplit.
//
// An outsider keeps its leases only while a quorum of hosts answers its pings. Any two quorums share a host,
// so the outsider needs answers from this side. Its leases therefore lapse at most one time-out after its last
// contact with any node of this side. It is not enough to know its last contact with the coordinator: on a
// flapping link, a follower may have answered seconds later (rule Last contact).
//
// The nodes pass their contact times on to each other, so that the times survive a rolling deploy. Where a
// time is unknown, they assume the worst case (rule Assume the worst). A peer that is gone is assumed to have
// answered the outsiders until it ended or, if it timed out, until its last contact with this node. After a
// restart of all nodes of this side, an absent host is assumed to have had a quorum until this side reached
// its own quorum.
type outsiders struct {
	timeout time.Duration // see PeerTimeout

	known  []outsider    // each name appears once
	lostAt time.Duration // until when a peer that is now gone may have answered an outsider

	// completeSince is the time from which this side knows of every node that may have a quorum, as a peer or
	// as an outsider. Before that time, a node that this side has never heard of may have run children. The
	// value is the constant never for as long as such a node may still have a quorum.
	completeSince time.Duration
	sharedAt      time.Duration // when the coordinator last sent Message.Contacts to the followers: see tryShare
}

// outsider is a node that some node of this side has timed out, and whose process is not known to have ended.
type outsider struct {
	name, addr string
	since      time.Duration // when this node first recorded the outsider
	contactAt  time.Duration // the outsider's last known or assumed contact with any node of this side
	hasLapsed  bool          // the coordinator has confirmed that a whole time-out has passed since contactAt

	// otherGroupUntil is the time until which the outsider may have followed another coordinator, and so may
	// have been granted leases that are not on this node's list. It is longAgo if all of the outsider's
	// contacts took place while it was in the group that this node coordinates.
	otherGroupUntil time.Duration
}

func newOutsiders(timeout time.Duration) outsiders {
	return outsiders{timeout: timeout, lostAt: longAgo, completeSince: never}
}

// margin is the time allowed for the guard process to kill a child whose lease has expired.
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

// noteContact records that the outsider was in contact with this side at the given time. isOwnGroup is true if
// the outsider was then in the group that this node coordinates. Such a contact extends the outsider's leases,
// but the outsider cannot have received a lease that this node does not know of.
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
// For an outsider that is already recorded, this assumption applies only if the peer arrived before the
// outsider was recorded, or was the last node of its host. Without this restriction, a series of short-lived
// processes would postpone the take-over of the outsider's ids forever.
func (out *outsiders) noteLost(p *peer, contactAt time.Duration, wasLastOfHost bool) {
	out.lostAt = max(out.lostAt, contactAt)
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed && (wasLastOfHost || p.arrivedAt <= o.since) {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// noteSlow handles a slow peer, which cannot report when it last answered an outsider's ping. The peer is
// assumed to have answered the outsiders until contactAt.
//
// A peer behind a proxy also looks slow when it is only cut off from this node, and it may then still be
// answering the outsiders. The assumption delays grants until that peer no longer counts towards this node's
// quorum, so that they proceed only if this node has a quorum without the peer.
func (out *outsiders) noteSlow(contactAt time.Duration) {
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// confirmLapses marks an outsider's leases as lapsed if no node of this side has heard from the outsider for a
// whole time-out. Call it only on a coordinator that reaches its quorum, and only after every follower has
// reported in a new Hello when it last heard from the outsiders (see Node.refreshContacts). For a slow
// follower, a call of noteSlow replaces that report.
func (out *outsiders) confirmLapses(now time.Duration) {
	for i, o := range out.known {
		out.known[i].hasLapsed = o.contactAt+out.timeout <= now
	}
}

// adoptLapses runs on a follower. It copies from the coordinator's report r which outsiders' leases have
// lapsed. If the report omits an outsider, its leases count as still valid, because that node may still be
// following the coordinator.
func (out *outsiders) adoptLapses(r *Contacts) {
	for i, o := range out.known {
		out.known[i].hasLapsed = r.find(o.name).HasLapsed
	}
}

// haveAllLapsed reports whether the leases of all outsiders have lapsed, including the leases of any node that
// this side has never heard of.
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

// noteCutOff records that this node may be cut off, so that other nodes may form a quorum without its
// knowledge.
func (out *outsiders) noteCutOff() { out.completeSince = never }

// noteComplete records that, from the given time on, this side knows of every node that may have a quorum: see
// completeSince.
func (out *outsiders) noteComplete(since time.Duration) {
	if since < out.completeSince {
		out.completeSince, out.sharedAt = since, longAgo
	}
}

// tryShare reports whether the coordinator should send Message.Contacts to the followers now, and if so
// records the time. The report is due whenever noteComplete has changed completeSince. It is also repeated
// once per time-out, because a follower that was cut off has reset its own completeSince and needs the value
// again.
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

// mergeReport merges another node's report of when it last heard from each node. A reported node becomes an
// outsider, unless it is a member or is known to have ended. isOwnGroup is true if the sender is in the group
// that this node coordinates.
func (out *outsiders) mergeReport(r *Contacts, isOwnGroup bool, m *members, q *quorum, clk clock) {
	for _, c := range r.Nodes {
		if !m.accountsFor(c.Name, c.Addr) {
			out.getOrAdd(c.Name, c.Addr, clk.now).noteContact(clk.toLocal(c.At), isOwnGroup)
		}
	}

	// CompleteSince says that the sender knows of every node that may have a quorum. Ignore it while too few
	// hosts are present for a quorum, because the sender may simply not have noticed the netsplit yet.
	if r.CompleteSince != 0 && q.isPossibleAmong(m) {
		out.noteComplete(clk.toLocal(r.CompleteSince))
	}
}

// receiveFromCoordinator runs on a follower, and applies what a message from the coordinator says about the
// outsiders: see Node.confirmContacts.
func (out *outsiders) receiveFromCoordinator(msg Message, m *members, q *quorum, clk clock) {
	switch {
	case msg.Contacts != nil:
		out.mergeReport(msg.Contacts, false, m, q, clk)
		out.adoptLapses(msg.Contacts)
	case msg.Group != "" && q.isPossibleAmong(m):
		// A coordinator of release 0.5 does not send Contacts. But it announces its group only once it knows
		// the claims of all nodes, so take the announcement to mean that this side knows of every node from
		// now on.
		out.noteComplete(clk.now)
	}
}

// lastLapse returns the latest time, up to now, at which an outsider's leases lapsed according to its recorded
// last contact. It returns longAgo if there is no such time. The recorded contact may be out of date, because
// a follower may have answered a later ping. Only a Hello sent after the returned time shows whether it did.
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

// stoppedBy returns the time by which every outsider that may hold a free id must have stopped its child.
// Call it only while this node reaches its quorum.
func (out *outsiders) stoppedBy(v vacancy, now time.Duration) time.Duration {
	// mayBeUnrecorded reports whether the id may have a lease that is missing from this node's record. Another
	// coordinator, which was active until the given time, may have granted such a lease. That is ruled out if
	// a lease of the id is known to have ended after that time.
	mayBeUnrecorded := func(until time.Duration) bool { return until != longAgo && v.since <= until+out.margin() }
	wait := out.timeout + out.margin()

	// First wait for the nodes that this side has never heard of. If Node.Wait calls this method before the
	// coordinator knows all claims, completeSince may still be the constant never, so limit it to the current
	// time.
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
