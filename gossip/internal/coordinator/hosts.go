package coordinator

import (
	"slices"
	"strings"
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
func CountHosts(nodes []Peer) (hosts int) {
	for i, p := range nodes {
		if !slices.ContainsFunc(nodes[:i], p.SameHost) {
			hosts++
		}
	}
	return hosts
}
