package coordinator

import (
	"slices"
	"time"
)

// MissFor is how long a node remembers a missing node.
const MissFor = 24 * time.Hour

// absences remembers the missing nodes, and decides whether this side is the smaller one. A missing node
// has timed out. Unlike a node that has ended, it may still run its children on the other side of a
// netsplit.
type absences struct {
	timeout time.Duration // see PeerTimeout

	missing      []absence     // sorted by timedOutAt; one for each name
	smallerUntil time.Duration // until then this node is on the smaller side, and grants nothing
}

// absence is what this node remembers of a missing node.
type absence struct {
	Peer
	timedOutAt  time.Duration
	contactAt   time.Duration // its last sign of life
	clusterSize int           // how many hosts the cluster had with it
}

func newAbsences(timeout time.Duration) absences {
	return absences{timeout: timeout, smallerUntil: longAgo}
}

// add notes that p has timed out. m must already have p as gone.
func (as *absences) add(p *peer, contactAt time.Duration, m *members, now time.Duration) {
	// A missing node times out again if another node has named it meanwhile.
	if i := slices.IndexFunc(as.missing, func(a absence) bool { return a.Name == p.Name }); i >= 0 {
		as.missing[i].contactAt = contactAt
		return
	}
	cluster := append(m.present(), p.Peer)
	for _, a := range as.unreplaced(m) {
		cluster = append(cluster, a.Peer)
	}
	size := CountHosts(cluster)
	as.missing = append(as.missing, absence{Peer: p.Peer, timedOutAt: now, contactAt: contactAt, clusterSize: size})
}

// notePresent ends the absence of q. A missing node with the same address must have ended.
func (as *absences) notePresent(q Peer) {
	as.missing = slices.DeleteFunc(as.missing, func(a absence) bool { return a.Name == q.Name || a.Addr == q.Addr })
}

func (as *absences) noteEnded(name string) {
	as.missing = slices.DeleteFunc(as.missing, func(a absence) bool { return a.Name == name })
}

// unreplaced returns the missing nodes that new hosts have not replaced. A node counts as replaced
// when its host is gone, and the cluster has as many hosts as it had with that node.
func (as *absences) unreplaced(m *members) []absence {
	present := m.present()
	hosts := CountHosts(present)
	return slices.DeleteFunc(slices.Clone(as.missing), func(a absence) bool {
		return hosts >= a.clusterSize && !slices.ContainsFunc(present, a.SameHost)
	})
}

// recent returns the nodes that have just timed out. The period is well below forgetAfter, so that
// a coordinator that has timed them out too does not mistake them for new nodes.
func (as *absences) recent(now time.Duration) (peers []Peer) {
	for _, a := range as.missing {
		if now-a.timedOutAt < forgetAfter/2 {
			peers = append(peers, a.Peer)
		}
	}
	return peers
}

// update forgets old absences, and decides whether this node is on the smaller side: whether it has
// recently lost more hosts than it still has.
func (as *absences) update(m *members, now time.Duration) {
	as.missing = slices.DeleteFunc(as.missing, func(a absence) bool { return now-a.timedOutAt > MissFor })

	wait := as.timeout * 15 / 2 // 30 s
	first := slices.IndexFunc(as.missing, func(a absence) bool { return now-a.timedOutAt < wait })
	if first < 0 {
		as.smallerUntil = longAgo
		return
	}

	lostAt, remaining := lostHosts(as.missing[first:], m.present())
	if excess := len(lostAt) - remaining; excess > 0 {
		as.smallerUntil = lostAt[excess-1] + wait
	} else {
		// When a netsplit heals, the nodes return one by one, and the holder may be the last.
		as.smallerUntil = min(as.smallerUntil, now+as.timeout)
	}
}

// lostHosts returns when each host without a present node lost its last node, in ascending order, and
// how many hosts remain.
func lostHosts(missing []absence, present []Peer) (lostAt []time.Duration, remaining int) {
	nodes := slices.Clip(present)
	for _, a := range missing {
		nodes = append(nodes, a.Peer)
	}
	hostOf, count := numberHosts(nodes)
	remaining = slices.Max(hostOf[:len(present)]) + 1 // these hosts have the lowest numbers

	timedOutAt := make([]time.Duration, count)
	for i, a := range missing {
		timedOutAt[hostOf[len(present)+i]] = a.timedOutAt
	}
	lostAt = timedOutAt[remaining:]
	slices.Sort(lostAt)
	return lostAt, remaining
}

func (as *absences) isSmallerSide(now time.Duration) bool { return now < as.smallerUntil }
