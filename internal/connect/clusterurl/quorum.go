package clusterurl

import (
	"errors"
	"net/netip"
	"slices"
)

var errNoQuorum = errors.New("the gossip:// URL has no quorum, so a netsplit would start ticks twice; " +
	"add a quorum of more than half of the hosts, such as quorum=2 for three, or quorum=0 to accept that risk")

// CheckQuorum returns an error if a node must not run scheduled jobs, because other hosts can reach it and its
// gossip:// URL does not state a quorum. The addresses are those that the node binds and advertises.
//
// The join parameter does not count, because the first host of a cluster often has none.
func CheckQuorum(raw string, addresses ...string) error {
	if !slices.ContainsFunc(addresses, isBeyondLoopback) {
		return nil
	}
	if u, err := Parse(raw); err != nil || u.Query().Has("quorum") {
		return err
	}
	return errNoQuorum
}

func isBeyondLoopback(ipPort string) bool {
	addr, err := netip.ParseAddrPort(ipPort)
	return err == nil && !addr.Addr().IsLoopback()
}
