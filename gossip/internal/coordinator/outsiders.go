package coordinator

import (
	"slices"
	"time"
)

// maxUnknownStop caps the time to stop that is assumed for a child on a host that no node of this side has
// met. A child may be configured with unlimited time to stop, and its id would then never be granted.
const maxUnknownStop = 5 * time.Minute

// outsiders decides how long a coordinator with a quorum must wait before it grants an id whose child may
// still run on an outsider, a node outside the coordinator's side of a netsplit.
//
// An outsider keeps its leases only while a quorum of hosts answers its pings, and any two quorums share a
// host. So its leases lapse at most one time-out after its last contact with any node of this side. The
// coordinator's own last contact is not enough: on a flapping link, a follower may have answered seconds
// later (rule Last contact).
//
// The nodes pass their contact times on to each other, so that the times survive a rolling deploy. Where a
// time is unknown, the worst case is assumed: a peer that is gone has answered the outsiders until its own
// last contact, and after a cold start, an absent host has had a quorum until this side reached its own
// quorum (rule Assume the worst).
type outsiders struct {
	timeout time.Duration // see PeerTimeout

	known  []outsider    // each name appears once
	lostAt time.Duration // the latest contact with any peer that has since ended or timed out

	// completeSince is the time since which no unknown node can have had a quorum. A node is unknown if it is
	// neither a peer nor in known. While such a node may still have a quorum, the value is the constant never.
	completeSince time.Duration
	sharedAt      time.Duration // when the coordinator last sent its contacts to the followers: see tryShare
}

// outsider is a node that some node of this side has timed out, and whose process is not known to have ended.
type outsider struct {
	name, addr string
	since      time.Duration // when this node first recorded the outsider
	contactAt  time.Duration // the outsider's last known or assumed contact with any node of this side
	hasLapsed  bool          // the coordinator has confirmed that a whole time-out has passed since contactAt

	// otherGroupUntil is the time until which the outsider may have followed another coordinator, and so may
	// have been granted leases that are not on this node's list. It is longAgo if the outsider was only in
	// contact with this node's own followers, as a member of their group.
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

// noteContact records that the outsider was in contact with this side at the given time. isOwnGroup is true
// if the contact was within the group that this node coordinates. Such a contact extends the outsider's
// leases, but cannot have brought it a lease that this node does not know of.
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

// noteLost handles a peer that has ended or timed out, and so can no longer report its contacts. The peer is
// assumed to have answered the outsiders until contactAt.
//
// That extends the wait for a known outsider only if the peer had arrived before the outsider was recorded,
// or was the last node of its host. Otherwise a series of short-lived processes would postpone the take-over
// forever.
func (out *outsiders) noteLost(p *peer, contactAt time.Duration, wasLastOfHost bool) {
	out.lostAt = max(out.lostAt, contactAt)
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed && (wasLastOfHost || p.arrivedAt <= o.since) {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// noteSlow handles a slow peer that has not reported its contacts. The peer is assumed to have answered the
// outsiders until contactAt.
//
// Behind a proxy, a peer that is cut off from this node looks slow, and may still be answering the outsiders.
// Grants therefore wait until this node reaches a quorum without that peer.
func (out *outsiders) noteSlow(contactAt time.Duration) {
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed {
			o.noteContact(contactAt, o.otherGroupUntil == longAgo)
		}
	}
}

// confirmLapses sets hasLapsed for each outsider whose last contact is at least one time-out ago. Call it
// only on a coordinator that reaches its quorum, and only when the contacts are current: each follower must
// have sent a Hello after lastLapse, or have been passed to noteSlow.
func (out *outsiders) confirmLapses(now time.Duration) {
	for i, o := range out.known {
		out.known[i].hasLapsed = o.contactAt+out.timeout <= now
	}
}

// adoptLapses copies the results of the coordinator's confirmLapses from its report r. An outsider that the
// report does not name counts as not lapsed, because it may still be one of the coordinator's followers.
func (out *outsiders) adoptLapses(r *Contacts) {
	for i, o := range out.known {
		out.known[i].hasLapsed = r.find(o.name).HasLapsed
	}
}

// haveAllLapsed reports whether the leases of all outsiders have lapsed, including any outsiders that this
// node has never heard of.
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

// noteComplete records that no unknown node can have had a quorum since the given time.
func (out *outsiders) noteComplete(since time.Duration) {
	if since < out.completeSince {
		out.completeSince, out.sharedAt = since, longAgo
	}
}

// tryShare reports whether the coordinator should send its contacts to the followers now, and if so records
// the time. They are sent whenever completeSince has moved to an earlier time. They are also repeated once
// per time-out, for followers that have reset their own completeSince after being cut off.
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

// mergeReport merges another node's report of its last contacts. isOwnGroup is true if the sender has been a
// follower of this node.
func (out *outsiders) mergeReport(r *Contacts, isOwnGroup bool, m *members, q *quorum, clk clock) {
	for _, c := range r.Nodes {
		if !m.accountsFor(c.Name, c.Addr) {
			out.getOrAdd(c.Name, c.Addr, clk.now).noteContact(clk.toLocal(c.At), isOwnGroup)
		}
	}

	// Do not trust CompleteSince while too few hosts are present for a quorum: the sender may simply not have
	// noticed the netsplit yet.
	if r.CompleteSince != 0 && q.isPossibleAmong(m) {
		out.noteComplete(clk.toLocal(r.CompleteSince))
	}
}

// receiveFromCoordinator applies the results of the coordinator's Node.confirmContacts, if msg carries any.
func (out *outsiders) receiveFromCoordinator(msg Message, m *members, q *quorum, clk clock) {
	switch {
	case msg.Contacts != nil:
		out.mergeReport(msg.Contacts, false, m, q, clk)
		out.adoptLapses(msg.Contacts)
	case msg.Group != "" && q.isPossibleAmong(m):
		// A coordinator of release 0.5 does not send Contacts. But it announces its group only once it knows
		// the claims of all nodes, so treat the announcement as the confirmation.
		out.noteComplete(clk.now)
	}
}

// lastLapse returns the most recent time, not after now, at which the leases of some outsider should have
// lapsed. Only a Hello sent after that time proves that its sender has not extended those leases.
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
	// mayBeUnrecorded reports whether another coordinator, active until the given time, may have granted the
	// id without the record of that grant reaching this node. That is ruled out if a lease of the id is known
	// to have ended later.
	mayBeUnrecorded := func(until time.Duration) bool { return until != longAgo && v.since <= until+out.margin() }
	wait := out.timeout + out.margin()

	// First wait for the nodes that this side has never heard of. completeSince can still equal never here, if
	// Node.Wait calls before the coordinator knows all claims.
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
