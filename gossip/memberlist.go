package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"highlander/gossip/internal/coordinator"
)

// packetQueue is how many packets may wait for memberlist. On a starved node, each wait for its goroutine
// can take a second, and would hold up the answers to pings.
const packetQueue = 256

// startMemberlist starts memberlist, then the goroutines that serve the port.
func (c *Cluster) startMemberlist() (err error) {
	c.network = &memberlistTransport{c: c, streams: make(chan net.Conn), packets: make(chan *memberlist.Packet, packetQueue)}
	if c.memberlist, err = memberlist.Create(c.memberlistConfig()); err != nil {
		return fmt.Errorf("gossip: start membership: %w", err)
	}
	c.transport.serving.Go(c.transport.accept)
	c.transport.serving.Go(c.network.receive)
	return nil
}

// memberlistConfig makes a small cluster give up an unreachable node within 3 s: a
// probe round (2 x ProbeInterval), a suspicion of SuspicionMult x ProbeInterval, and a
// second in which the node may still answer the agent. Thanks to that second, the first two
// can be short. Package coordinator counts them towards the patience of a slow node.
func (c *Cluster) memberlistConfig() *memberlist.Config {
	mc := memberlist.DefaultLANConfig()
	mc.Name = c.name
	mc.Label = c.cfg.Label
	mc.TCPTimeout = 2 * time.Second
	mc.ProbeInterval = c.cfg.peerTimeout / 10
	mc.ProbeTimeout = c.cfg.peerTimeout / 20
	mc.SuspicionMult = 2
	mc.AwarenessMaxMultiplier = 8 // with less, an overloaded node keeps reporting live nodes as dead
	mc.GossipInterval = 100 * time.Millisecond
	mc.RetransmitMult = 6 // with 4, one of 50 nodes often does not hear of another one for half a minute
	mc.PushPullInterval = 15 * time.Second
	mc.EnableCompression = false
	mc.UDPBufferSize = 1350 // leaves room for the encryption
	mc.Transport = c.network
	mc.Events = c.agent
	mc.Delegate = c.agent
	mc.Logger = slog.NewLogLogger(c.log.Handler(), slog.LevelDebug)
	return mc
}

// meet makes memberlist and the agent agree that a node is there, after it has answered.
func (c *Cluster) meet(answer greeting) (err error) {
	p := answer.From
	c.agent.heard(answer)
	if slices.ContainsFunc(c.memberlist.Members(), func(n *memberlist.Node) bool { return n.Name == p.Name }) {
		c.agent.do(func() { c.agent.node.Listed(p) })
	} else {
		_, err = c.memberlist.Join([]string{p.Addr})
		err = cmp.Or(errors.Unwrap(err), err) // memberlist prints its one error as a list of several lines
	}
	return err
}

// memberlist calls these methods while it holds its locks. So they only post inputs to the
// agent, and do not wait.

// NodeMeta implements memberlist.Delegate.
func (a *agent) NodeMeta(int) []byte {
	s := a.state()
	return encodeMeta(s.self, s.running)
}

// NotifyJoin implements memberlist.EventDelegate.
func (a *agent) NotifyJoin(n *memberlist.Node) { a.notify(n, a.node.Listed) }

// NotifyUpdate implements memberlist.EventDelegate. The node may have ended since it sent that.
func (a *agent) NotifyUpdate(n *memberlist.Node) { a.notify(n, a.node.Updated) }

func (a *agent) notify(n *memberlist.Node, report func(coordinator.Peer)) {
	if n.Name == a.c.name {
		return
	}
	p, running, err := parseMeta(n.Name, n.Meta)
	if err != nil {
		a.c.incompatible.note(err)
		a.c.log.Warn("a node is incompatible; no lease is granted while it is there", "peer", p.Name, "error", err)
		a.post(func() { a.node.ListedUnreadable(p.Name) })
		return
	}
	if running {
		a.update(func(s *state) {
			if !s.running {
				s.runningPeers = append(s.runningPeers, p.Name)
			}
		})
	}
	a.post(func() { report(p) })
}

// NotifyLeave implements memberlist.EventDelegate.
func (a *agent) NotifyLeave(n *memberlist.Node) {
	if name := n.Name; name != a.c.name {
		a.post(func() { a.node.Failed(name) })
	}
}

// GetBroadcasts, LocalState, MergeRemoteState and NotifyMsg implement
// memberlist.Delegate. They are not used: nodes send everything else on links.
func (a *agent) GetBroadcasts(int, int) [][]byte { return nil }
func (a *agent) LocalState(bool) []byte          { return nil }
func (a *agent) MergeRemoteState([]byte, bool)   {}
func (a *agent) NotifyMsg([]byte)                {}

// memberlistTransport is the network of memberlist. It finds a node by its name, as memberlist
// cannot follow a node whose address changes.
type memberlistTransport struct {
	memberlist.NodeAwareTransport // nil: memberlist does not call its other methods
	c                             *Cluster
	streams                       chan net.Conn
	packets                       chan *memberlist.Packet
}

// FinalAdvertiseAddr implements memberlist.Transport. Nobody uses the address that it returns.
func (t *memberlistTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), DefaultPort, nil
}

// StreamCh implements memberlist.Transport.
func (t *memberlistTransport) StreamCh() <-chan net.Conn { return t.streams }

// PacketCh implements memberlist.Transport.
func (t *memberlistTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// receive passes packets on until the port is closed.
func (t *memberlistTransport) receive() {
	buffer := make([]byte, 1<<16)
	for {
		n, from, err := t.c.cfg.Port.udp.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // on Windows, an earlier packet was refused
			continue
		}
		switch packet := t.c.keys.open(buffer[:n]); {
		case len(packet) == 0, !t.c.takesGossip(), !t.c.admitsPacket(from):
		case isPing(packet):
			t.c.receivePing(packet)
		default:
			t.packets <- &memberlist.Packet{Buf: packet, From: from, Timestamp: time.Now()}
		}
	}
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *memberlistTransport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	addr := t.c.addrOf(to.Name)
	if addr == "" {
		return time.Now(), nil // as if the packet were lost: after an error, memberlist would not suspect the node
	}
	return time.Now(), t.c.cfg.Port.Send(t.c.keys.seal(packet), addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport. The handshake has to end within
// timeout, too: while memberlist waits for one node, it does not check the others.
func (t *memberlistTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if to.Name != "" { // else memberlist.Join was given the address
		to.Addr = t.c.addrOf(to.Name)
	}
	s, err := t.c.transport.dial(timeout, to.Addr, greeting{For: forMemberlist, To: to.Name})
	if err != nil { // s in a net.Conn would not be nil
		return nil, err
	}
	return s, nil
}

// Shutdown implements memberlist.Transport: it closes the port. memberlist goes on to take what has
// come in until Shutdown returns.
func (t *memberlistTransport) Shutdown() error {
	err := t.c.cfg.Port.Close()
	t.c.transport.serving.Wait()
	return err
}
