package gossip

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
)

// This file has the addresses and the identity of a host whose nodes share a range of ports.

func (cfg Config) sharesPorts() bool { return cfg.Ports > 1 }

func badPorts(value string) error {
	return fmt.Errorf("ports=%s: the number of ports, 1 to %d, is allowed, such as 8", value, maxPorts)
}

func (cfg Config) checkPorts() error {
	if cfg.Ports < 0 || cfg.Ports > maxPorts {
		return badPorts(strconv.Itoa(cfg.Ports))
	}
	if !cfg.sharesPorts() {
		return nil
	}
	if portOf(cfg.Bind) == 0 {
		return fmt.Errorf("ports=%d needs a bind address with the first port, such as 0.0.0.0:%d", cfg.Ports, DefaultPort)
	}
	for _, first := range append([]string{cfg.Bind, cfg.Advertise}, cfg.Join...) {
		if portOf(first)+cfg.Ports-1 > math.MaxUint16 {
			return fmt.Errorf("ports=%d: the range from %s ends above port %d", cfg.Ports, first, math.MaxUint16)
		}
	}
	if cfg.Port != nil && (cfg.portIndex() < 0 || cfg.portIndex() >= cfg.Ports) {
		return fmt.Errorf("ports=%d: the open port %s is not in the range from %s", cfg.Ports, cfg.Port.Addr(), cfg.Bind)
	}
	return nil
}

// portIndex returns the position of cfg.Port in its range.
func (cfg Config) portIndex() int {
	if !cfg.sharesPorts() {
		return 0
	}
	return cfg.Port.Addr().Port - portOf(cfg.Bind)
}

// portRange returns the addresses that the nodes of a host may have, given the first as HOST:PORT.
func (cfg Config) portRange(first string) []string {
	addrs := []string{first}
	for i := 1; i < cfg.Ports; i++ {
		addrs = append(addrs, addToPort(first, i))
	}
	return addrs
}

// firstOwnAddr returns the first address of this host's range, as others reach it.
func (c *Cluster) firstOwnAddr() string { return addToPort(c.Addr(), -c.cfg.portIndex()) }

// isFreeOnOwnHost reports whether no process has the port behind an address in this host's range. Unlike
// a refusal, that cannot be the work of a firewall.
func (c *Cluster) isFreeOnOwnHost(addr string) bool {
	return c.cfg.Port.isFree(c.cfg.Port.Addr().Port + portOf(addr) - portOf(c.Addr()))
}

// portOf returns the port of HOST:PORT, or zero.
func portOf(addr string) int {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	return port
}

func addToPort(addr string, n int) string {
	host, _, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, strconv.Itoa(portOf(addr)+n))
}

// hostID returns the coordinator.Peer.HostID of this node.
//
// An IP is enough if the configuration names it. Nodes that listen on all addresses may each
// advertise a different one, so they are identified by the network stack whose ports they share.
func (cfg Config) hostID() string {
	if !cfg.sharesPorts() {
		return ""
	}
	if addr, _ := parseIPPort(cmp.Or(cfg.Advertise, cfg.Bind)); !addr.Addr().IsUnspecified() {
		return addr.Addr().String()
	}
	sum := sha256.Sum256([]byte(networkStack()))
	return fmt.Sprintf("%x", sum[:8])
}

// networkStack names the network namespace of this process on Linux, and its machine elsewhere.
func networkStack() string {
	machine, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		name, _ := os.Hostname()
		machine = []byte(name)
	}
	namespace, _ := os.Readlink("/proc/self/ns/net")
	return string(machine) + namespace
}

// counted returns what Quorum and Expect count, for messages.
func (cfg Config) counted() string {
	if cfg.sharesPorts() {
		return "hosts"
	}
	return "nodes"
}
