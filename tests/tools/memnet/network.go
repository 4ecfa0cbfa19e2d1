// Package memnet is a network in memory, for tests in the virtual time of package synctest.
//
// It has what lets a node tell a dead peer from a silent one. A closed port refuses connections and
// packets. An isolated host answers nothing: its packets are lost, and its streams are retransmitted
// with a growing pause. There is no flow control, so a write never blocks.
package memnet

import (
	"net/netip"
	"sync"
	"time"
)

// Network connects hosts, which are named by their IPs.
type Network struct {
	latency time.Duration

	mu       sync.Mutex // guards the ports and connections, too
	ports    map[netip.AddrPort]*Port
	isolated map[netip.Addr]bool
}

// New returns a network in which everything takes latency to arrive.
func New(latency time.Duration) *Network {
	return &Network{latency: latency, ports: map[netip.AddrPort]*Port{}, isolated: map[netip.Addr]bool{}}
}

// SetIsolated separates a host from all others, or connects it again.
func (n *Network) SetIsolated(host netip.Addr, isolated bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[host] = isolated
}

func (n *Network) connects(a, b netip.AddrPort) bool {
	return a.Addr() == b.Addr() || (!n.isolated[a.Addr()] && !n.isolated[b.Addr()])
}

// after calls f after d, with the lock held.
func (n *Network) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		f()
	})
}
