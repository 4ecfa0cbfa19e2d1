package coordinator

import (
	"slices"
	"strings"
	"time"
)

// SameHost reports whether two nodes count as one host. A node has a HostID only if it is configured with a
// range of ports. If neither node has a HostID, they count as separate hosts even on one machine.
//
// Otherwise it is enough that either the HostID or the IP address matches. Comparing only addresses would
// fail on a host with IPv4 and IPv6, whose nodes may advertise different addresses. Comparing only HostIDs
// would fail during the deploy that first configures a range of ports, because the old nodes have no HostID.
func (p Peer) SameHost(q Peer) bool {
	if p.HostID == "" && q.HostID == "" {
		return p.Name == q.Name
	}
	return p.HostID == q.HostID || p.IP() == q.IP()
}

// IP returns Addr without its port.
func (p Peer) IP() string {
	ip, _, _ := strings.CutLast(p.Addr, ":")
	return ip
}

// CountHosts returns the number of distinct hosts that the nodes run on.
func CountHosts(nodes []Peer) int {
	_, count := numberHosts(nodes)
	return count
}

// numberHosts assigns a host number to each node, counting from zero in order of first appearance. SameHost
// is not transitive, so two nodes get the same number if any chain of SameHost pairs connects them.
//
// Two nodes with the same address and port also get the same number, because one is a restart of the other. The
// old process remains a member until it is known to have ended, and their host must not count twice for a
// quorum in the meantime.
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

// siblings are the peers that run on one host and are not gone, in the order of succession.
type siblings []*peer

// groupByHost groups the peers by host, leaving out those that are gone.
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

// reachedAt returns when this node sent the newest ping or check that some node of the host has answered. It is
// not enough that a check could connect: a proxy in front of the host may accept connections while the host is
// unreachable (rule Reach).
func (s siblings) reachedAt() time.Duration {
	at := longAgo
	for _, p := range s {
		at = max(at, p.contact.reachedAt)
	}
	return at
}
