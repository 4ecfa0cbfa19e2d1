package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// forgetAfter is how long a peer stays in members.peers after it is gone. If it were removed at once, a
// delayed message that names the peer would add it again as a new node.
const forgetAfter = time.Minute

// members tracks the nodes that this node knows of, and chooses the coordinator among them.
type members struct {
	peers       []*peer    // in the order of members.compare, as of the last call of elect
	self        *peer      // this node; always in peers, and never gone
	coordinator *peer      // the first peer that was not gone at the last call of elect
	areAlike    bool       // isAlike was true for all peers that were not gone at the last call of elect
	byHost      []siblings // caches the result of hosts; nil if it must be recomputed

	// wokeAt is when this node last woke from a long stall. During the stall, nodes may have started and ended
	// unnoticed on any host.
	wokeAt time.Duration

	// unreadable contains the names of the nodes whose memberlist metadata this node cannot parse. Such a node
	// might hold any id, so no id is granted while this map has an entry (rule Bad metadata). The value is the
	// time at which the entry expires.
	unreadable map[string]time.Duration

	// Placement uses these fields to delay the moves that balance the load. It waits until the membership is
	// stable, and waits longer before it moves ids to a host whose nodes keep dying.
	changedAt time.Duration // when a node last arrived or departed
	deaths    []death       // the recent deaths; placement counts those within placement.FlapMemory
}

// presence says what evidence this node has that a peer is alive.
type presence int

const (
	rumored presence = iota // known only from the messages of other nodes
	met                     // has greeted this node or sent it a message, but memberlist has not reported it
	listed                  // memberlist reports it alive
	failed                  // memberlist reports it dead, but it has not timed out yet
	gone                    // its process has ended, or it has timed out
)

// death records that a node ended or timed out without shutting down cleanly.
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

// find returns the peer with the given name, or nil.
func (m *members) find(name string) *peer {
	if i := slices.IndexFunc(m.peers, func(p *peer) bool { return p.Name == name }); i >= 0 {
		return m.peers[i]
	}
	return nil
}

// learn returns the peer for q, a node that a message or memberlist has named. An unknown node is added as
// rumored. For a known peer, learn fills in the fields that were empty. A peer that is gone stays gone,
// because the message may be old.
func (m *members) learn(q Peer, now time.Duration) *peer {
	if p := m.find(q.Name); p != nil {
		p.Release, p.Patience = cmp.Or(p.Release, q.Release), cmp.Or(p.Patience, q.Patience)
		p.Quorum = cmp.Or(p.Quorum, q.Quorum)
		m.noteSteadySince(p, q.SteadySince, now)
		p.Folder, p.FolderPath = cmp.Or(p.Folder, q.Folder), cmp.Or(p.FolderPath, q.FolderPath)
		if p.HostID == "" && q.HostID != "" {
			p.HostID, m.byHost = q.HostID, nil
		}
		return p
	}
	p := newPeer(q, now)
	i, _ := slices.BinarySearchFunc(m.peers, p, func(a, b *peer) int { return m.compare(a.Peer, b.Peer) })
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

// noteArrival records that a peer is new or has returned after being gone, and counts the recent deaths on
// its host. Placement waits longer before it moves ids to a host that keeps dying.
func (m *members) noteArrival(p *peer, now time.Duration) {
	p.arrivedAt = now
	m.changedAt, m.byHost = now, nil

	var deaths []time.Duration
	for _, d := range m.deaths {
		if d.host == nodename.Host(p.Name) && now-d.at < placement.FlapMemory {
			deaths = append(deaths, d.at)
		}
	}
	p.hostDeaths = placement.CountDeaths(deaths, 0)
}

// markListed records that memberlist reports a node alive, and returns its peer.
func (m *members) markListed(q Peer, now time.Duration) *peer {
	delete(m.unreadable, q.Name)
	p := m.learn(q, now)
	m.setPresence(p, listed, now)
	return p
}

func (m *members) markUnreadable(name string) { m.unreadable[name] = never }

// markFailed records that memberlist reports a node dead.
func (m *members) markFailed(name string, now time.Duration) {
	// This node cannot check a node whose metadata is unreadable. Such a node may be slow rather than dead, so
	// keep blocking grants for one patience. Use this node's own patience, because the named node's is unknown.
	if m.isUnreadable(name) {
		m.unreadable[name] = now + m.self.Patience
	}
	if p := m.find(name); p != nil && p.presence != gone {
		m.setPresence(p, failed, now)
	}
}

// markLeft records that a node has shut down cleanly, so that its end does not count as a death.
func (m *members) markLeft(name string) {
	if p := m.find(name); p != nil && p != m.self {
		p.left = true
	}
}

// markEnded records that the process of a node has ended, and returns its peer. It returns nil and leaves the
// peer unchanged if the node is unknown, already gone, or this node itself.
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

// markGone records that a peer has ended or timed out.
func (m *members) markGone(p *peer, now time.Duration) {
	m.setPresence(p, gone, now)
	// p may be the only node of its host that this node has pinged. Credit p's last answer to its siblings, so
	// that the host keeps counting towards the quorum.
	for _, q := range m.peers {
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

// expire removes the peers that have been gone for forgetAfter, and the expired entries of m.unreadable.
func (m *members) expire(now time.Duration) {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool { return p.presence == gone && now-p.since > forgetAfter })
	maps.DeleteFunc(m.unreadable, func(_ string, until time.Duration) bool { return until < now })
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

// ended returns the names of the nodes whose processes are known to have ended within the last forgetAfter.
func (m *members) ended() (names []string) {
	for _, p := range m.peers {
		if p.ended {
			names = append(names, p.Name)
		}
	}
	return names
}

// present returns the nodes that are not gone, including this node. A node that is known only from the
// messages of other nodes is included only if a check has found it to be slow.
func (m *members) present() (all []Peer) {
	for _, p := range m.peers {
		if p.presence != gone && (p.presence != rumored || p.contact.slow) {
			all = append(all, p.Peer)
		}
	}
	return all
}

// notGone returns all nodes that are not gone. Unlike present, it includes every rumored node.
func (m *members) notGone() (all []Peer) {
	for _, p := range m.peers {
		if p.presence != gone {
			all = append(all, p.Peer)
		}
	}
	return all
}

// accountsFor reports whether this node knows what became of the named node: it is still a member, or its
// process has ended. A different node that is alive at the same address proves that the process has ended.
func (m *members) accountsFor(name, addr string) bool {
	return m.hasEnded(name) || slices.ContainsFunc(m.peers, func(p *peer) bool {
		isConfirmed := p.presence == met || p.presence == listed
		return (p.Name == name && p.presence != gone) || (p.Addr == addr && isConfirmed)
	})
}

// lastContact estimates when p was last in contact with this node's host. Where it has to guess, it chooses the
// latest possible time.
//
// Most nodes of another host never exchange a ping with this node, so p may be alive although nothing arrives
// from it. A contact with a sibling of p therefore counts as a contact with p, but only up to the time at which
// this node began to wait for p to answer a check.
//
// This node knows nothing about p's contacts before it learnt of p, so it assumes a contact at p.arrivedAt.
func (m *members) lastContact(p *peer) time.Duration {
	at := max(p.contact.contactAt, p.arrivedAt)
	for _, q := range m.peers {
		if q.SameHost(p.Peer) {
			at = max(at, min(q.contact.contactAt, p.contact.answerDueSince))
		}
	}
	// A sibling counts this host for its quorum without asking, so it is in contact for as long as it runs.
	if m.self.Quorum > 1 && p.SameHost(m.self.Peer) {
		at = max(at, p.contact.answerDueSince)
	}
	return at
}

// remembersSince returns the time since which the nodes of a host can report every answer that counts for a quorum.
// A starved node may count an answer late, by up to lateBy (see detector.answerTime), and only the process that
// gave the answer knows that.
func (m *members) remembersSince(host siblings, lateBy time.Duration) time.Duration {
	since, silentSince := never, longAgo
	for _, p := range host {
		since = min(since, max(p.arrivedAt, p.learntAt+lateBy))

		// A slow node cannot report, so assume that it has answered any node until its last contact. It may also
		// be cut off and only look slow, because a proxy accepts its connections, and go on answering. But one
		// time-out later this node has either lost its quorum, or has a quorum without the slow node.
		if m.awaitsClaims(p) {
			silentSince = max(silentSince, m.lastContact(p)+lateBy)
		}
	}
	return max(since, silentSince, m.wokeAt)
}

// rankOnHost returns how many older nodes run on this node's host.
func (m *members) rankOnHost() int {
	for _, host := range m.hosts() {
		if i := slices.Index(host, m.self); i >= 0 {
			return i
		}
	}
	return 0
}

// hosts returns the peers that are not gone, including this node, grouped by host.
func (m *members) hosts() []siblings {
	if m.byHost == nil {
		m.byHost = groupByHost(m.peers)
	}
	return m.byHost
}

// withSiblings returns the given peers, followed by all other peers that run on the same hosts.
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

// isOvertaken reports whether msg is a Hello that is older than the last Hello received from its sender. Such
// a Hello was delayed on a stream that the sender has abandoned, and lacks the leases that the sender has
// been granted since (rule Newest claims).
func (m *members) isOvertaken(msg Message) bool {
	if msg.Hello == nil {
		return false
	}
	p := m.find(msg.Hello.From.Name)
	return p != nil && msg.Clock < p.follower.helloClock
}

// awaitsClaims reports whether this node is the coordinator and is still waiting for p's claims.
func (m *members) awaitsClaims(p *peer) bool {
	return m.isCoordinator() && p.presence != gone && !p.follower.claimsKnown
}

// hostsWithClaims counts the hosts on which the claims of all nodes are known.
func (m *members) hostsWithClaims() (count int) {
	for _, host := range m.hosts() {
		if !slices.ContainsFunc(host, m.awaitsClaims) {
			count++
		}
	}
	return count
}

func (m *members) hasFollowers() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool { return p.follower.isConnected() })
}

// replicas returns the followers to which records can be sent now, in the order of succession.
func (m *members) replicas() (replicas []*peer) {
	for _, p := range m.peers {
		if p.isReplica() {
			replicas = append(replicas, p)
		}
	}
	return replicas
}
