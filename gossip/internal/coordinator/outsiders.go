package coordinator

import (
	"slices"
	"time"
)

// maxUnknownStop limits the wait for a host that this side has never met. A child may have unlimited
// time to stop, and would then never start.
const maxUnknownStop = 5 * time.Minute

// outsiders decides how long a coordinator with a quorum waits for the nodes outside its side, which
// may still run children.
//
// An outsider keeps its leases only while a quorum answers it, and any two quorums share a host. So
// its leases lapse one time-out after the last contact that any node of this side has had with it.
// The coordinator's own last contact is not enough: on a flapping link, it can be seconds older.
//
// The nodes pass their contacts on, so that they outlast a deploy. What no node can tell is assumed to
// be the worst: a node that is lost has answered the outsiders until then, and after a cold start, an
// absent host has had a quorum until this side got its own.
type outsiders struct {
	timeout time.Duration // see PeerTimeout

	known  []outsider    // one for each name
	lostAt time.Duration // the last contact with any peer that has been lost

	// No node that is neither a peer nor in known has had a quorum since then. It is never while
	// such a node may still have one.
	completeSince time.Duration
	sharedAt      time.Duration // see tryShare
}

// outsider is a node that has timed out on some node of this side, and is not known to have ended.
type outsider struct {
	name, addr string
	since      time.Duration // when this node learnt of it
	contactAt  time.Duration
	hasLapsed  bool // the coordinator has found that no node has had a contact for a time-out

	// Until then, it may have got leases that are not on this node's list. It is longAgo if this node
	// was its coordinator.
	unlistedUntil time.Duration
}

func newOutsiders(timeout time.Duration) outsiders {
	return outsiders{timeout: timeout, lostAt: longAgo, completeSince: never}
}

// margin is how long a guard may take to kill an expired child.
func (out *outsiders) margin() time.Duration { return out.timeout / 4 }

// entry returns the outsider with a name, and adds it if it is new.
func (out *outsiders) entry(name, addr string, now time.Duration) *outsider {
	i := slices.IndexFunc(out.known, func(o outsider) bool { return o.name == name })
	if i < 0 {
		i = len(out.known)
		out.known = append(out.known, outsider{name: name, addr: addr, since: now, contactAt: longAgo, unlistedUntil: longAgo})
	}
	return &out.known[i]
}

// noteContact records a contact. isOwnGroup says that it was with this node's group, while this node was
// its coordinator. Such a contact extends the leases of the outsider, but gets it no new ones.
func (o *outsider) noteContact(at time.Duration, isOwnGroup bool) {
	if at <= o.contactAt {
		return
	}
	o.contactAt, o.hasLapsed = at, false
	if !isOwnGroup {
		o.unlistedUntil = at
	}
}

// add notes that p has timed out. wasListed says that this node has been its coordinator until then.
func (out *outsiders) add(p *peer, contactAt time.Duration, wasListed bool, now time.Duration) {
	out.entry(p.Name, p.Addr, now).noteContact(max(contactAt, out.lostAt), wasListed)
}

// noteLost notes the last contact with a peer that can no longer report its own contacts.
//
// That extends the wait only if the peer is older than the outsider, or was the last node of its host.
// Otherwise a series of short-lived processes would put off the take-over for ever.
func (out *outsiders) noteLost(p *peer, contactAt time.Duration, wasLastOfHost bool) {
	out.lostAt = max(out.lostAt, contactAt)
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed && (wasLastOfHost || p.arrivedAt <= o.since) {
			o.noteContact(contactAt, o.unlistedUntil == longAgo)
		}
	}
}

// noteSlow notes the last contact with a slow peer that has not reported its own contacts.
//
// Behind a proxy, a peer that is cut off looks slow, and may still answer the outsiders. The wait thus
// lasts until this node has a quorum without that peer.
func (out *outsiders) noteSlow(contactAt time.Duration) {
	for i := range out.known {
		if o := &out.known[i]; !o.hasLapsed {
			o.noteContact(contactAt, o.unlistedUntil == longAgo)
		}
	}
}

// confirmLapses marks the outsiders whose leases have lapsed. Call it only on a coordinator that has
// its quorum. Each follower must have sent a Hello after lastLapse, or have been passed to noteSlow.
func (out *outsiders) confirmLapses(now time.Duration) {
	for i, o := range out.known {
		out.known[i].hasLapsed = o.contactAt+out.timeout <= now
	}
}

// adoptLapses takes over the result of the coordinator's confirmLapses. An outsider that the coordinator
// does not name may be one of its followers.
func (out *outsiders) adoptLapses(r *Contacts) {
	for i, o := range out.known {
		out.known[i].hasLapsed = r.find(o.name).HasLapsed
	}
}

// haveAllLapsed reports whether the leases of all outsiders have lapsed, including those of unknown nodes.
func (out *outsiders) haveAllLapsed(now time.Duration) bool {
	return out.completeSince <= now-out.timeout && !slices.ContainsFunc(out.known, func(o outsider) bool { return !o.hasLapsed })
}

// notePresent removes q, and any node that had its address and has therefore ended.
func (out *outsiders) notePresent(q Peer) {
	out.known = slices.DeleteFunc(out.known, func(o outsider) bool { return o.name == q.Name || o.addr == q.Addr })
}

func (out *outsiders) noteEnded(name string) (wasKnown bool) {
	before := len(out.known)
	out.known = slices.DeleteFunc(out.known, func(o outsider) bool { return o.name == name })
	return len(out.known) < before
}

// noteCutOff notes that other nodes may form a quorum without this node's knowledge.
func (out *outsiders) noteCutOff() { out.completeSince = never }

// noteComplete notes a time since which no unknown node has had a quorum.
func (out *outsiders) noteComplete(since time.Duration) {
	if since < out.completeSince {
		out.completeSince, out.sharedAt = since, longAgo
	}
}

// tryShare reports whether the coordinator should send its contacts now, and notes that. It does so when
// completeSince has fallen, and once per time-out for followers that have been cut off meanwhile.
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

// report returns what this node knows of the outsiders, for another node.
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

// lastLapse returns the latest time, up to now, at which the leases of an outsider should have lapsed.
// Only the contacts that a follower has reported after that time show that they did.
func (out *outsiders) lastLapse(now time.Duration) time.Duration {
	last := longAgo
	for _, o := range out.known {
		if lapse := o.contactAt + out.timeout; lapse <= now {
			last = max(last, lapse)
		}
	}
	return last
}

// vacancy is what the coordinator knows of a free id.
type vacancy struct {
	record     Record
	since      time.Duration // when its last lease is known to have ended; longAgo if that is unknown
	stopWithin time.Duration // how long its child may take to stop
}

// stoppedBy returns the time by which all outsiders must have stopped the child of a free id. Call it
// only while this node has its quorum.
func (out *outsiders) stoppedBy(v vacancy, now time.Duration) time.Duration {
	// Another coordinator may have granted the id, and the record of that grant may not have arrived.
	// A lease on this side that ended later rules that out.
	mayBeUnrecorded := func(until time.Duration) bool { return until != longAgo && v.since <= until+out.margin() }
	wait := out.timeout + out.margin()

	// completeSince is still never if Node.Wait asks before the list is complete.
	stopped := longAgo
	if complete := min(out.completeSince, now); mayBeUnrecorded(complete) {
		stopped = complete + wait + min(v.stopWithin, maxUnknownStop)
	}
	for _, o := range out.known {
		if v.record.isUnreleasedBy(o.name) || mayBeUnrecorded(o.unlistedUntil) {
			stopped = max(stopped, o.contactAt+wait+v.stopWithin)
		}
	}
	return stopped
}
