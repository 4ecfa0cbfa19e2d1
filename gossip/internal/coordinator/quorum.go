package coordinator

import (
	"slices"
	"time"
)

// quorum decides whether this node reaches enough hosts to keep its leases. There are no votes: each
// node pings the other hosts, and counts for itself.
//
//	last ping       + timeout              + StopWithin          + margin
//	that a quorum   the leases lapse:      they expire:          the other side
//	has answered    the children are       the children          grants the ids
//	                told to stop           must have stopped
//
// The other side's wait is in outsiders.stoppedBy.
type quorum struct {
	size    int           // Peer.Quorum of this node
	timeout time.Duration // see PeerTimeout

	reached int // how many hosts were within reach at the last count, including this node's

	// The newest period in which this node has had its quorum without a gap. until never decreases.
	until    time.Duration
	inPeriod bool // the period has begun, and endPeriod has not ended it
}

func newQuorum(size int, timeout time.Duration) quorum {
	return quorum{size: size, timeout: timeout, reached: 1}
}

func (q *quorum) isRequired() bool { return q.size > 1 }

func (q *quorum) isReached() bool { return !q.isRequired() || q.reached >= q.size }

// isPossibleAmong reports whether enough hosts are present, whether or not they answer.
func (q *quorum) isPossibleAmong(m *members) bool { return len(m.hosts()) >= q.size }

// hasAllHosts reports whether the quorum would be no majority with one more host than are present.
// Nothing else says how many hosts a cluster has.
func (q *quorum) hasAllHosts(m *members) bool { return len(m.hosts()) >= 2*q.size-1 }

// sustainsLeases reports whether the leases of this node may continue.
func (q *quorum) sustainsLeases() bool { return !q.isRequired() || q.inPeriod }

// endPeriod ends the period if its time is up, and reports whether it did. Call it before count: a
// node that was frozen may reach its quorum on waking, but its leases must lapse anyway.
func (q *quorum) endPeriod(now time.Duration) bool {
	if !q.inPeriod || now < q.until {
		return false
	}
	q.inPeriod = false
	return true
}

// count counts the hosts within reach. If they are enough, it begins or extends the period.
// Call it only if a quorum is required.
func (q *quorum) count(m *members, now time.Duration) {
	var reachedAt []time.Duration
	for _, host := range m.hosts() {
		if at := host.confirmedAt(); now-at < q.timeout && !slices.Contains(host, m.self) {
			reachedAt = append(reachedAt, at)
		}
	}
	q.reached = 1 + len(reachedAt)
	if !q.isReached() {
		return
	}

	slices.Sort(reachedAt)
	q.until = max(q.until, reachedAt[q.reached-q.size]+q.timeout)
	q.inPeriod = true
}

// areEnoughCopies reports whether a save may be confirmed once some nodes have stored it. It must be
// on two hosts, so that it survives either of them, or on the quorum, so that every side that has the
// quorum has the save.
//
// A host has a save when all its nodes have it, except the slow ones. Any single node may be a
// short-lived process, which takes its copy with it. A host without a state folder counts only if too
// few hosts have one.
func (q *quorum) areEnoughCopies(storedBy []*peer, m *members) bool {
	has := func(p *peer) bool { return slices.Contains(storedBy, p) }
	canStore := func(p *peer) bool { return p == m.self || p.storesRecords() }
	owes := func(p *peer) bool { return canStore(p) && !p.contact.slow && !has(p) }
	hasDisk := func(p *peer) bool { return p.Folder != "" && !p.contact.slow }

	var able, copies, disks, copiesOnDisk int
	for _, host := range m.hosts() {
		if !slices.ContainsFunc(host, canStore) {
			continue
		}
		hasCopy := slices.ContainsFunc(host, has) && !slices.ContainsFunc(host, owes)
		able++
		if hasCopy {
			copies++
		}
		if slices.ContainsFunc(host, hasDisk) {
			disks++
			if hasCopy {
				copiesOnDisk++
			}
		}
	}

	// A save must not wait for hosts that the cluster lacks: without a quorum this host may be alone,
	// and nodes of release 0.1 count for a quorum but store nothing.
	needed := max(2, q.size)
	storesNothing := func(p *peer) bool { return p.presence != gone && p.follower.generation == basic }
	if !q.isRequired() || q.isReached() && slices.ContainsFunc(m.peers, storesNothing) {
		needed = min(needed, able)
	}
	return copies >= needed && copiesOnDisk >= min(needed, disks)
}
