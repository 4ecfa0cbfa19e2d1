package gossip

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/nodename"
	"highlander/internal/base/retry"
)

const (
	probePortsEvery = 10 * time.Second

	// closedPortMemory is longer than the time between two probes, or two attempts of a node to join.
	closedPortMemory = 15 * time.Second
)

// closedPorts has the nodes whose ports this node cannot reach, although they try to join or are
// members. All methods may be called concurrently.
type closedPorts struct {
	mu    sync.Mutex
	ports map[nodePort]closedPort
}

// nodePort identifies the port of a node. The address alone is not enough, because containers on different
// hosts may all have the same private address.
type nodePort struct{ node, addr string }

type closedPort struct {
	triedAt  time.Time
	repeated bool // a single failure may only mean that the node has just stopped
}

func (c *closedPorts) add(p coordinator.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ports == nil {
		c.ports = map[nodePort]closedPort{}
	}
	c.expire()
	_, repeated := c.ports[nodePort{p.Name, p.Addr}]
	c.ports[nodePort{p.Name, p.Addr}] = closedPort{triedAt: time.Now(), repeated: repeated}
}

func (c *closedPorts) remove(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.ports, func(p nodePort, _ closedPort) bool { return p.addr == addr })
}

func (c *closedPorts) has(p coordinator.Peer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	_, ok := c.ports[nodePort{p.Name, p.Addr}]
	return ok
}

func (c *closedPorts) expire() {
	maps.DeleteFunc(c.ports, func(_ nodePort, p closedPort) bool { return time.Since(p.triedAt) > closedPortMemory })
}

// warning names the closed ports, or is empty.
func (c *closedPorts) warning() string {
	const maxNamed = 4
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()

	var nodes []string
	for p, port := range c.ports {
		if port.repeated {
			nodes = append(nodes, nodename.Host(p.node)+" at "+p.addr)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	if len(nodes) > maxNamed {
		nodes = append(nodes[:maxNamed], "others")
	}
	return "cannot reach " + strings.Join(nodes, ", ")
}

// watchPorts probes the ports of the other hosts until Close. A firewall that is switched on later
// spares the open connections, so its harm would otherwise show only at the next restart of a node.
func (c *Cluster) watchPorts() {
	for c.cfg.sharesPorts() && retry.Sleep(c.ctx, probePortsEvery) {
		c.probePorts()
	}
}

// probePorts connects to the members on other hosts. Only one node of each host does so: the first in the
// list of members.
func (c *Cluster) probePorts() {
	s := c.agent.state()
	if oldest := slices.IndexFunc(s.members, s.self.SameHost); s.members[oldest].Name != c.name {
		return
	}
	var probes sync.WaitGroup
	for _, p := range slices.DeleteFunc(slices.Clone(s.members), s.self.SameHost) {
		probes.Go(func() {
			if conn, err := c.connect(dialTimeout, p.Addr); err == nil {
				_ = conn.Close()
				c.closedPorts.remove(p.Addr)
			} else if !lacksDescriptors(err) {
				c.closedPorts.add(p)
			}
		})
	}
	probes.Wait()
}
