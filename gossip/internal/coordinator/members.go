package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// forgetAfter is how long a node that is gone is remembered. Without that, a late message
// that names it would bring it back.
const forgetAfter = time.Minute

// members is the set of known nodes, and the choice of the coordinator among them.
type members struct {
	peers       []*peer    // sorted by age, the oldest first
	self        *peer      // in peers, and never gone
	coordinator *peer      // the oldest peer that was not gone at the last call of elect
	byHost      []siblings // the cache of hosts; nil if it is out of date

	// The nodes whose description this node cannot parse, with the time until which it waits for
	// each. Such a node may hold any id.
	unreadable map[string]time.Duration

	// For placement, which moves no ids while nodes come and go.
	changedAt time.Duration // the last arrival or departure
	deaths    []death       // within placement.FlapMemory
}

// presence is the evidence that a node is alive.
type presence int

const (
	rumored presence = iota // only other nodes have named it
	met                     // it has sent something to this node
	listed                  // memberlist reports it alive
	failed                  // memberlist reports it dead
	gone                    // its process has ended, or does not answer
)

// death is the end of a node that did not shut down cleanly.
type death struct {
	host string
	at   time.Duration
}

func newMembers(self Peer, now time.Duration) members {
	m := members{unreadable: map[string]time.Duration{}}
	m.self = m.markListed(self, now)
	m.coordinator = m.self
	return m
}

// find returns the peer with a name, or nil.
func (m *members) find(name string) *peer {
	if i := slices.IndexFunc(m.peers, func(p *peer) bool { return p.Name == name }); i >= 0 {
		return m.peers[i]
	}
	return nil
}

// learn returns the peer for q, and adds it if it is new. A peer that is gone stays gone, because
// the message that names it may be old.
func (m *members) learn(q Peer, now time.Duration) *peer {
	if p := m.find(q.Name); p != nil {
		p.Release, p.Patience = cmp.Or(p.Release, q.Release), cmp.Or(p.Patience, q.Patience)
		p.Quorum = cmp.Or(p.Quorum, q.Quorum)
		p.Folder, p.FolderPath = cmp.Or(p.Folder, q.Folder), cmp.Or(p.FolderPath, q.FolderPath)
		if p.HostID == "" && q.HostID != "" {
			p.HostID, m.byHost = q.HostID, nil
		}
		return p
	}
	p := newPeer(q, now)
	i, _ := slices.BinarySearchFunc(m.peers, p, func(a, b *peer) int { return byAge(a.Peer, b.Peer) })
	m.peers = slices.Insert(m.peers, i, p)
	m.noteArrival(p, now)
	return p
}

func (m *members) setAddr(p *peer, addr string) (changed bool) {
	if p.Addr == addr {
		return false
	}
	p.Addr, m.byHost = addr, nil
	return true
}

func (m *members) setPresence(p *peer, to presence, now time.Duration) {
	if p.presence == to {
		return
	}
	if p.presence == gone {
		m.noteArrival(p, now)
	}
	p.presence, p.since, p.ended = to, now, false
	p.contact.resetAnswerTimer(now)
}

// noteArrival handles a peer that is new, or has returned after being gone.
func (m *members) noteArrival(p *peer, now time.Duration) {
	p.arrivedAt = now
	m.changedAt, m.byHost = now, nil

	var deaths []time.Duration
	for _, d := range m.deaths {
		if d.host == nodename.Host(p.Name) && now-d.at < placement.FlapMemory {
			deaths = append(deaths, d.at)
		}
	}
	p.flaps = placement.CountDeaths(deaths, 0)
}

// markListed notes that memberlist reports a node alive, and returns its peer.
func (m *members) markListed(q Peer, now time.Duration) *peer {
	delete(m.unreadable, q.Name)
	p := m.learn(q, now)
	m.setPresence(p, listed, now)
	return p
}

func (m *members) markUnreadable(name string) { m.unreadable[name] = never }

// markFailed notes that memberlist reports a node dead.
func (m *members) markFailed(name string, now time.Duration) {
	// An unreadable node cannot be checked, so it is assumed to be slow.
	if m.isUnreadable(name) {
		m.unreadable[name] = now + m.self.Patience
	}
	if p := m.find(name); p != nil && p.presence != gone {
		m.setPresence(p, failed, now)
	}
}

// markLeft notes that a node has shut down cleanly, so that its end does not count as a death.
func (m *members) markLeft(name string) {
	if p := m.find(name); p != nil && p != m.self {
		p.left = true
	}
}

// markEnded notes that the process of a node has ended. It returns the peer if that was present
// until now, and otherwise nil.
func (m *members) markEnded(name string, now time.Duration) *peer {
	delete(m.unreadable, name)
	p := m.find(name)
	if p == nil || p == m.self || p.presence == gone {
		return nil
	}
	m.markGone(p, now)
	p.ended = true
	return p
}

// markGone notes that a peer has ended or timed out.
func (m *members) markGone(p *peer, now time.Duration) {
	m.setPresence(p, gone, now)
	for _, q := range m.peers { // p may be the only node of its host that this node has pinged
		if q.SameHost(p.Peer) {
			q.contact.inheritAnswer(&p.contact)
		}
	}
	m.changedAt, m.byHost = now, nil
	m.deaths = slices.DeleteFunc(m.deaths, func(d death) bool { return now-d.at >= placement.FlapMemory })
	if !p.left {
		m.deaths = append(m.deaths, death{nodename.Host(p.Name), now})
	}
}

// expire forgets the peers that have been gone for forgetAfter, and the unreadable nodes whose
// wait is over.
func (m *members) expire(now time.Duration) {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool { return p.presence == gone && now-p.since > forgetAfter })
	maps.DeleteFunc(m.unreadable, func(_ string, until time.Duration) bool { return until < now })
}

// elect makes the oldest node that is present the coordinator, and returns the previous coordinator.
func (m *members) elect() (previous *peer) {
	previous = m.coordinator
	m.coordinator = m.peers[slices.IndexFunc(m.peers, func(p *peer) bool { return p.presence != gone })]
	return previous
}

func (m *members) isCoordinator() bool { return m.coordinator == m.self }

func (m *members) isUnreadable(name string) bool {
	_, ok := m.unreadable[name]
	return ok
}

func (m *members) hasEnded(name string) bool {
	p := m.find(name)
	return p != nil && p.ended
}

func (m *members) hasLeft(name string) bool {
	p := m.find(name)
	return p != nil && p.left
}

// ended returns the names of the nodes that have ended within forgetAfter.
func (m *members) ended() (names []string) {
	for _, p := range m.peers {
		if p.ended {
			names = append(names, p.Name)
		}
	}
	return names
}

// present implements Node.Members.
func (m *members) present() (all []Peer) {
	for _, p := range m.peers {
		if p.presence != gone && (p.presence != rumored || p.contact.slow) {
			all = append(all, p.Peer)
		}
	}
	return all
}

// notGone returns the nodes that are present or rumored.
func (m *members) notGone() (all []Peer) {
	for _, p := range m.peers {
		if p.presence != gone {
			all = append(all, p.Peer)
		}
	}
	return all
}

// accountsFor reports whether a node is present, or is known to have ended. Another node at its
// address proves its end.
func (m *members) accountsFor(name, addr string) bool {
	return m.hasEnded(name) || slices.ContainsFunc(m.peers, func(p *peer) bool {
		isConfirmed := p.presence == met || p.presence == listed
		return (p.Name == name && p.presence != gone) || (p.Addr == addr && isConfirmed)
	})
}

// lastContact returns when p may last have been in contact with this node's host. Most nodes of
// another host never exchange a ping with this node, so their siblings stand in for them until they are
// found to be silent. A node that has just learnt of p cannot know what happened before.
func (m *members) lastContact(p *peer) time.Duration {
	at := max(p.contact.contactAt, p.arrivedAt)
	for _, q := range m.peers {
		if q.SameHost(p.Peer) {
			at = max(at, min(q.contact.contactAt, p.contact.heardAt))
		}
	}
	return at
}

// mayHaveLivedUntil returns until when this node must assume that a peer, whose end it learns of now, has
// answered others. A follower checks a rumored peer only after a time-out, and leaves any later time to
// the coordinator, which waits for that peer's claims.
func (m *members) mayHaveLivedUntil(name string, now time.Duration) time.Duration {
	if p := m.find(name); p != nil && p.presence == rumored && !m.isCoordinator() {
		return p.arrivedAt
	}
	return now
}

// rankOnHost returns how many older siblings this node has.
func (m *members) rankOnHost() int {
	for _, host := range m.hosts() {
		if i := slices.Index(host, m.self); i >= 0 {
			return i
		}
	}
	return 0
}

// hosts returns the peers that are not gone, including this node, by host.
func (m *members) hosts() []siblings {
	if m.byHost == nil {
		m.byHost = groupByHost(m.peers)
	}
	return m.byHost
}

// withSiblings returns some peers, followed by the other peers of their hosts.
func (m *members) withSiblings(peers ...*peer) []*peer {
	all := slices.Clone(peers)
	isGiven := func(p *peer) bool { return slices.Contains(peers, p) }
	for _, host := range m.hosts() {
		if len(host) > 1 && slices.ContainsFunc(host, isGiven) {
			all = append(all, slices.DeleteFunc(slices.Clone(host), isGiven)...)
		}
	}
	return all
}

// awaitsClaims reports whether this node is the coordinator and lacks the claims of p.
func (m *members) awaitsClaims(p *peer) bool {
	return m.isCoordinator() && p.presence != gone && !p.follower.claimsKnown
}

func (m *members) hasFollowers() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool { return p.follower.isConnected() })
}

// replicas returns the followers that can take records now, the oldest first.
func (m *members) replicas() (replicas []*peer) {
	for _, p := range m.peers {
		if p.isReplica() {
			replicas = append(replicas, p)
		}
	}
	return replicas
}
