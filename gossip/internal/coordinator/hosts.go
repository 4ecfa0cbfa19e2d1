package coordinator

import (
	"slices"
	"strings"
	"time"
)

// SameHost reports whether two nodes count as one host. Nodes without a range of ports each count
// for themselves.
//
// Neither test is enough alone. The nodes of a host with IPv4 and IPv6 may advertise different
// addresses, and while a deploy introduces the range, some nodes have no HostID yet.
func (p Peer) SameHost(q Peer) bool {
	if p.HostID == "" && q.HostID == "" {
		return p.Name == q.Name
	}
	return p.HostID == q.HostID || p.IP() == q.IP()
}

// IP returns Addr without its port.
func (p Peer) IP() string {
	if colon := strings.LastIndexByte(p.Addr, ':'); colon >= 0 {
		return p.Addr[:colon]
	}
	return p.Addr
}

// CountHosts returns on how many hosts some nodes are.
func CountHosts(nodes []Peer) int {
	_, count := numberHosts(nodes)
	return count
}

// numberHosts returns the host of each node. The hosts are numbered from zero, in the order of their
// first nodes. SameHost is not transitive, so a host has all nodes that a chain of such pairs connects.
//
// A node and its successor at the same address are one host too. Until the end of the first is known,
// a restart would otherwise count twice for a quorum.
func numberHosts(nodes []Peer) (hostOf []int, count int) {
	sets := newDisjointSets(len(nodes))
	byName, byID, byIP, byAddr := map[string]int{}, map[string]int{}, map[string]int{}, map[string]int{}
	for i, p := range nodes {
		byAddr[p.Addr] = i
		if p.HostID == "" {
			byName[p.Name] = i
		} else {
			byID[p.HostID], byIP[p.IP()] = i, i
		}
	}
	for i, p := range nodes {
		if p.HostID == "" {
			sets.join(i, byName[p.Name])
		} else {
			sets.join(i, byID[p.HostID])
		}
		sets.join(i, byAddr[p.Addr])
		if j, isShared := byIP[p.IP()]; isShared {
			sets.join(i, j)
		}
	}

	hostOf = make([]int, len(nodes))
	for i := range nodes {
		if first := sets.first(i); first < i {
			hostOf[i] = hostOf[first]
		} else {
			hostOf[i] = count
			count++
		}
	}
	return hostOf, count
}

// disjointSets is a union-find structure. Each element points to an earlier element of its set, or
// to itself if it is the first.
type disjointSets []int

func newDisjointSets(size int) disjointSets {
	s := make(disjointSets, size)
	for i := range s {
		s[i] = i
	}
	return s
}

func (s disjointSets) first(i int) int {
	for s[i] != i {
		i = s[i]
	}
	return i
}

func (s disjointSets) join(i, j int) {
	i, j = s.first(i), s.first(j)
	s[max(i, j)] = min(i, j)
}

// siblings are the peers of one host that are not gone, the oldest first.
type siblings []*peer

// groupByHost returns the hosts of the peers that are not gone.
func groupByHost(peers []*peer) []siblings {
	peers = slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return p.presence == gone })
	nodes := make([]Peer, len(peers))
	for i, p := range peers {
		nodes[i] = p.Peer
	}

	hostOf, count := numberHosts(nodes)
	hosts := make([]siblings, count)
	for i, p := range peers {
		hosts[hostOf[i]] = append(hosts[hostOf[i]], p)
	}
	return hosts
}

// confirmedAt returns when this node sent the newest ping or check that the host has answered. An
// accepted connection does not count: a proxy accepts connections during a netsplit, too.
func (s siblings) confirmedAt() time.Duration {
	at := longAgo
	for _, p := range s {
		at = max(at, p.contact.confirmedAt)
	}
	return at
}
