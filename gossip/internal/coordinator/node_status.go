package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// This file answers the queries of the driver. The waits at its end are only shown to people: no rule
// depends on them.

// Coordinator returns the oldest node that is present.
func (n *Node) Coordinator() Peer { return n.members.coordinator.Peer }

// Upstream returns the stream to the coordinator, or zero if there is none.
func (n *Node) Upstream() Stream { return n.upstream.stream }

// Members returns the nodes that are present, including this node. A node that is only known from
// the messages of other nodes is left out, unless it has turned out to be slow.
func (n *Node) Members() []Peer { return n.members.present() }

// HasStreamWith reports whether a stream on which a node has spoken is still open.
func (n *Node) HasStreamWith(name string) bool {
	p := n.members.find(name)
	return p != nil && n.hasStreamWith(p)
}

// HasEnded says whether a node is gone because its process has ended.
func (n *Node) HasEnded(name string) bool { return n.members.hasEnded(name) }

// Hints returns the hints that the coordinator knows to be current, by the name of the node.
func (n *Node) Hints() map[string]string {
	hints := map[string]string{}
	for _, p := range n.members.peers {
		if p.follower.claimsKnown && p.follower.hint != "" {
			hints[p.Name] = p.follower.hint
		}
	}
	return hints
}

// IsStarved says whether this node has been starved or has stalled in the last few seconds.
func (n *Node) IsStarved() bool { return n.detector.isStarved(n.clock.now) }

// PatienceWith returns how long this node waits for q when q is slow. A node that announces no
// patience most likely runs an earlier release of the same program, and gets this node's patience.
func (n *Node) PatienceWith(q Peer) time.Duration { return n.detector.patienceWith(q) }

// SlowPeers returns the names of the nodes that are slow, or have been within their patience.
func (n *Node) SlowPeers() (names []string) {
	for _, p := range n.members.peers {
		if n.detector.wasSlow(p, n.clock.now) {
			names = append(names, p.Name)
		}
	}
	return names
}

// StreamGrace returns for how much longer than usual a stream may be silent. It is zero unless one
// of its ends is slow: a slow node takes very long to open another stream.
func (n *Node) StreamGrace(s Stream) time.Duration {
	return n.detector.streamGrace(n.peerOn(s), n.clock.now)
}

// LeasesLapseAt returns when the leases of this node lapse, unless it reaches its quorum again
// before. It is only valid for a node with a quorum above 1.
func (n *Node) LeasesLapseAt() time.Duration { return n.quorum.until }

// HasCheckpoints reports whether a new node has copied the checkpoints of its coordinator, so that
// the other nodes may stop. It is true if there is no node to copy them from.
func (n *Node) HasCheckpoints() bool {
	return n.members.isCoordinator() || n.upstream.generation == basic || n.upstream.uploaded
}

// IsDurable reports whether a member has a state folder. This node's folder counts only while it
// can be written.
func (n *Node) IsDurable() bool {
	return slices.ContainsFunc(n.members.peers, func(p *peer) bool {
		if p == n.members.self {
			return n.folder != nil && !n.folder.failing
		}
		return p.presence != gone && p.Folder != ""
	})
}

// Holder is a lease on the coordinator's list.
type Holder struct {
	Claim
	Node string
	Next string // the node that gets the id next; empty: none waits
}

// Holders returns the lease of an id, or all leases if id is empty. ok is false if this node
// is not the coordinator, or if some peers have not sent their claims yet.
func (n *Node) Holders(id string) (holders []Holder, ok bool) {
	if !n.hasCompleteList() {
		return nil, false
	}
	return n.list.holders(id, n.clock), true
}

// PageSize is how many ids one call of Inspect looks at, so that it does not hold up a hand-over.
const PageSize = 1000

// Inspect returns a page of the ids, in the order of their last change. after is zero for the first
// page, and next is zero after the last one. An id that changes meanwhile is on a later page, too.
// ok is as for Holders.
func (n *Node) Inspect(after uint64) (ids []highlander.IDStatus, next uint64, ok bool) {
	if !n.hasCompleteList() {
		return nil, 0, false
	}

	changes, next := n.table.page(after)
	replaced := n.folder.replacedCheckpoints()
	for _, c := range changes {
		if !c.isCurrent() {
			continue
		}
		id := c.row.ID
		n.updateRecord(id)
		if status, listed := n.history.status(id, n.list.entry(id), n.clock); listed {
			status.Checkpoint = c.row.Checkpoint.Data
			if earlier, ok := replaced[id]; ok {
				status.Checkpoint = earlier.Data
			}
			ids = append(ids, status)
		}
	}
	if next == 0 {
		n.sendRecords() // what has been reported should outlive this node
	}
	return ids, next, true
}

// WaitCause says why a node begins no new lease.
type WaitCause int

// The causes of a Wait.
const (
	NoWait         WaitCause = iota
	BelowQuorum              // it reaches fewer hosts than its quorum
	SmallerSide              // it has lost more hosts than it still has
	HolderStopping           // an outsider may still run the child of a free id; other ids are granted
)

// Wait is the reason why free ids are not granted.
type Wait struct {
	Cause   WaitCause
	Until   time.Time // when it ends at the latest; zero with BelowQuorum
	Reached int       // with BelowQuorum, how many hosts this node reaches, its own included
}

// SideWait returns why the side of this node may begin no lease at all.
func (n *Node) SideWait() Wait {
	switch {
	case !n.quorum.isReached():
		return Wait{Cause: BelowQuorum, Reached: n.quorum.reached}
	case n.absences.isSmallerSide(n.clock.now):
		return Wait{Cause: SmallerSide, Until: n.clock.display(n.absences.smallerUntil)}
	}
	return Wait{}
}

// Wait returns why the coordinator does not grant some free ids. It scans all deferred ids.
func (n *Node) Wait() Wait {
	if wait := n.SideWait(); wait.Cause != NoWait {
		return wait
	}

	until := longAgo
	for _, e := range n.list.deferred {
		if next := e.nextIfFree(n.clock); next != nil {
			until = max(until, n.stoppedBy(next))
		}
	}
	if until <= n.clock.now {
		return Wait{}
	}
	return Wait{Cause: HolderStopping, Until: n.clock.display(until)}
}

// SilentPeer is a node that is slow, or missing and not replaced.
type SilentPeer struct {
	Peer
	Since time.Time
}

// SilentPeers returns the nodes that do not answer, and have not ended as far as this node knows.
func (n *Node) SilentPeers() (silent []SilentPeer) {
	// Two followers may have had no contact for long, while memberlist has watched them.
	since := func(contactAt, noticedAt time.Duration) time.Time {
		return n.clock.display(max(contactAt, noticedAt-n.detector.timeout))
	}
	for _, a := range n.absences.unreplaced(&n.members) {
		silent = append(silent, SilentPeer{a.Peer, since(a.contactAt, a.timedOutAt)})
	}
	for _, p := range n.members.peers {
		if p.contact.slowReported {
			silent = append(silent, SilentPeer{p.Peer, since(p.contact.lastMessageAt, p.contact.heardAt)})
		}
	}
	return silent
}

// Awaited returns the names of the nodes whose silence may keep a lookup from being answered.
func (n *Node) Awaited() (names []string) {
	for _, p := range n.members.peers {
		if n.members.awaitsClaims(p) || p.contact.slow {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 && !n.members.isCoordinator() {
		return []string{n.members.coordinator.Name}
	}
	return names
}

// MissingFolders returns the names of the state folders that a Load or Save is waiting for, and until
// when at the latest.
func (n *Node) MissingFolders() (names []string, until time.Time) {
	names, timeout := n.resumption.describeMissing(&n.members, n.clock.now)
	if n.queue.isEmpty() || len(names) == 0 {
		return nil, time.Time{}
	}
	return names, n.clock.display(timeout)
}
