package gossip

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
)

const (
	MaxHandshakes    = maxHandshakes
	HandshakeTimeout = handshakeTimeout
)

// WithPeerTimeout returns cfg with another time for nodes to answer.
func (cfg Config) WithPeerTimeout(d time.Duration) Config {
	cfg.peerTimeout = d
	return cfg
}

// Meeting returns cfg for a node that must find others. It does not start a cluster of its
// own, however slow they are.
func (cfg Config) Meeting() Config {
	cfg.aloneAfter = time.Hour
	return cfg
}

// StartingAlone returns cfg for a node that does not wait for others.
func (cfg Config) StartingAlone() Config {
	cfg.aloneAfter = -1
	return cfg
}

// Crash ends c like SIGKILL: the sockets close, and the other nodes are not told.
func (c *Cluster) Crash() {
	c.closeOnce.Do(func() {
		c.stop()
		c.endStreams()
		c.cfg.Port.Close()
		c.agent.do(func() { clear(c.agent.links) }) // a stream may still be open, and carry the news that the node leaves
		c.agent.leave(0)
		c.shutdown()
	})
}

// Waiting returns how many ids other nodes wait for. c must be the coordinator.
func (c *Cluster) Waiting() (count int) {
	holders, _ := c.Holders(context.Background())
	for _, h := range holders {
		if h.Next != "" {
			count++
		}
	}
	return count
}

// FindsEnded says whether c, after node has refused a stream, finds that its process has ended.
func (c *Cluster) FindsEnded(node *Cluster) bool { return c.refusesPackets(node.agent.state().self) }

// Reach reports whether c can open a stream to node, and whether it concludes that node has ended.
func (c *Cluster) Reach(node *Cluster) (reached, ended bool) {
	s, err := c.reach(node.agent.state().self, forChecking, nil)
	if err == nil {
		_ = s.Close()
	}
	return err == nil, errors.Is(err, errEnded) || errors.Is(err, errSiblingEnded) || errors.Is(err, errPortRefuses)
}

// DropProbes keeps the node on p from learning that a port refuses packets.
func (p *Port) DropProbes() {
	p.dialUDP = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
}

// RefuseProbesWhile makes all ports refuse the packets with which the node on p probes them, while
// isRefused returns true. Call it before the node starts.
func (p *Port) RefuseProbesWhile(isRefused func() bool) {
	dial := p.dialUDP
	p.dialUDP = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err == nil && isRefused() {
			conn = refusedPackets{conn}
		}
		return conn, err
	}
}

// refusedPackets is a UDP socket whose packets a firewall rejects.
type refusedPackets struct{ net.Conn }

func (refusedPackets) Write([]byte) (int, error) { return 0, syscall.ECONNREFUSED }

// Reconnect makes c close its stream to the coordinator, and open a new one.
func (c *Cluster) Reconnect() {
	addr := c.Addr()
	c.agent.do(func() { c.agent.node.SetAddr(addr) })
}

// Shun makes c act as if its coordinator had told it to shun node.
func (c *Cluster) Shun(node *Cluster) {
	report := &coordinator.Contacts{Nodes: []coordinator.Contact{{Name: node.name, Shun: true}}}
	c.agent.do(func() { c.agent.node.Receive(c.agent.node.Upstream(), coordinator.Message{Contacts: report}) })
}

// LookForLost does what the search does for a lost node.
func (c *Cluster) LookForLost(addr, node string) { c.search.visitAddr(addr, node) }

// Search does one round of the search.
func (c *Cluster) Search() { c.search.round() }

// ProbePorts does one round of the watch for closed ports.
func (c *Cluster) ProbePorts() { c.probePorts() }

// ReadKeyFile returns the keys in a file.
func ReadKeyFile(path string) ([][]byte, error) { return readKeyFile(path) }

// Keys returns the keys of c.
func (c *Cluster) Keys() [][]byte {
	c.keys.mu.Lock()
	defer c.keys.mu.Unlock()
	return c.keys.list
}

// UseKeys changes the keys of c, as a new key file does.
func (c *Cluster) UseKeys(keys ...[]byte) { c.keys.use(keys) }

// Fingerprint returns the fingerprint of a key in the log.
func Fingerprint(key []byte) string { return fingerprint(key) }

// Clock returns the time of the cluster, as this node knows it.
func (c *Cluster) Clock() time.Time { return time.Unix(0, c.agent.clock()) }

// SetClock sets the time of the cluster on this node.
func (c *Cluster) SetClock(to time.Time) {
	c.agent.do(func() { c.agent.node.Heard(c.agent.state().self, to.UnixNano()) })
}

// Stall blocks the agent of c until wake is called. It also backdates the agent's last turn by an hour, so
// that the leases of c are in doubt at once.
func (c *Cluster) Stall() (wake func()) {
	blocked, woken := make(chan struct{}), make(chan struct{})
	c.agent.post(func() {
		c.agent.stalls.turnAt.Add(-int64(time.Hour))
		close(blocked)
		<-woken
	})
	<-blocked
	return func() { close(woken) }
}

// IsInDoubt reports whether a child could start under l only after the coordinator has confirmed the lease.
func IsInDoubt(l highlander.Lease) bool { return l.(*clusterLease).isInDoubt() }
