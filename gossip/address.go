package gossip

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// addressChoice is the state of a node that listens on all addresses, and has to find out which of them
// to advertise. Some, such as that of a Docker bridge, cannot be reached from elsewhere.
type addressChoice struct {
	// mu is held until memberlist has a new address. A concurrent visit would otherwise spread the old
	// one, at which other nodes may be refused, and conclude that this node has ended.
	mu sync.Mutex

	proven bool // there has been a connection with another host
}

func (cfg Config) choosesAddress() bool {
	return cfg.Advertise == "" && cfg.Port.Addr().IP.IsUnspecified()
}

// firstAddr returns the address of a node that nobody has reached yet. If it listens on all
// addresses of its host, that is the one with which the host would reach the internet, and
// useAddress replaces it.
func firstAddr(cfg Config) string {
	if cfg.Advertise != "" {
		return addToPort(cfg.Advertise, cfg.portIndex())
	}
	own := *cfg.Port.Addr()
	if own.IP.IsUnspecified() {
		own.IP = net.IPv4(127, 0, 0, 1)
		if conn, err := net.Dial("udp", "192.0.2.1:9"); err == nil { // sends nothing
			own.IP = conn.LocalAddr().(*net.UDPAddr).IP
			_ = conn.Close()
		}
	}
	return own.String()
}

// useRoute improves the first address with the route to a host, which may be down. Siblings that join
// each other before any other host would otherwise pass on their first addresses.
func (c *Cluster) useRoute(to string) {
	if !c.cfg.choosesAddress() || !c.isApart() {
		return
	}
	conn, err := c.cfg.Port.dialUDP(c.ctx, "udp", to) // sends nothing
	if err != nil {
		return
	}
	ip := conn.LocalAddr().(*net.UDPAddr).IP
	_ = conn.Close()

	c.address.mu.Lock()
	defer c.address.mu.Unlock()
	if !c.address.proven && !ip.IsLoopback() && c.Addr() != c.addrWith(ip) {
		c.advertise(ip)
	}
}

// useAddress advertises the local end of conn. Once the node is in a cluster with a proven address, or
// if conn leads to this very host, the address changes only if the host has lost it.
func (c *Cluster) useAddress(conn net.Conn) {
	ip := conn.LocalAddr().(*net.TCPAddr).IP
	if !c.cfg.choosesAddress() || ip.IsLoopback() {
		return
	}
	c.address.mu.Lock()
	defer c.address.mu.Unlock()
	isSettled := c.address.proven && len(c.agent.state().members) > 1
	staysOnHost := conn.RemoteAddr().(*net.TCPAddr).IP.Equal(ip)
	c.address.proven = c.address.proven || !staysOnHost

	before := c.Addr()
	if before == c.addrWith(ip) {
		return
	}
	if (isSettled || staysOnHost) && hostHas(before) {
		return
	}
	c.advertise(ip)
	if isSettled {
		c.log.Warn("the address of this node has changed", "before", before, "addr", c.Addr())
	}
}

func (c *Cluster) addrWith(ip net.IP) string {
	return net.JoinHostPort(ip.String(), strconv.Itoa(c.cfg.Port.Addr().Port))
}

// advertise changes the IP of this node. The caller holds c.address.mu.
func (c *Cluster) advertise(ip net.IP) {
	addr := c.addrWith(ip)
	c.agent.do(func() {
		c.agent.update(func(s *state) { s.self.Addr = addr })
		c.agent.node.SetAddr(addr)
	})
	c.updateMeta()
}

// updateMeta has memberlist tell the others the metadata of this node.
func (c *Cluster) updateMeta() {
	c.updating.Lock() // else older metadata could win
	defer c.updating.Unlock()
	_ = c.memberlist.UpdateNode(time.Nanosecond) // it does not wait until they have heard it
}

// hostHas says whether the IP in addr is an address of this host that others may reach.
func hostHas(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	own, err := net.InterfaceAddrs()
	return err != nil || !net.ParseIP(host).IsLoopback() && slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), host+"/") })
}
