package gossip

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/retry"
)

// A lifeline is a silent stream beside a link, with which a cluster with a quorum proves a death (rule Refusal).
//
// When a process exits, its kernel closes its connections. The link itself cannot show that. A process that dies
// slowly, as one with gigabytes of memory does, leaves heartbeats unread. Its kernel then resets the link, which a
// firewall can do too. A lifeline has no unread data, so it ends with a FIN.
//
// A proxy that dies also sends a FIN, so a lifeline must lead straight from one process to the other. Each end sends
// one byte when it begins to watch, and a second byte before it closes on purpose. A hang-up is an end between the two.

const (
	// lifelineLingers is how long a lifeline outlasts its link, whose reset may arrive before the hang-up.
	lifelineLingers = time.Second

	lifelineRetry = time.Second // the pause before a broken lifeline is opened again
)

// errIndirect refuses a lifeline. Its text is part of the protocol.
var errIndirect = &refusedError{"a proxy or NAT stands between the nodes"}

// route is the two ends of a connection, as one of them sees them.
type route struct{ From, To netip.AddrPort }

func routeOf(from, to net.Addr) route {
	plain := func(addr net.Addr) netip.AddrPort {
		ap := addr.(*net.TCPAddr).AddrPort()
		return netip.AddrPortFrom(ap.Addr().Unmap().WithZone(""), ap.Port()) // each host names its own zones
	}
	return route{plain(from), plain(to)}
}

// keepLifeline keeps a lifeline to the coordinator open until ctx ends, unless there can be none.
func (c *Cluster) keepLifeline(ctx context.Context, to coordinator.Peer) {
	for {
		s, err := c.dialLifeline(to)
		if errors.Is(err, errIndirect) {
			c.log.Info("a proxy or NAT stands between this node and the coordinator, so a take-over after a kill waits as after a netsplit",
				"coordinator", to.Name)
			return
		}
		if err == nil && !c.watchLifeline(ctx, s) {
			return
		}
		if !retry.Sleep(ctx, lifelineRetry) {
			return
		}
	}
}

func (c *Cluster) dialLifeline(to coordinator.Peer) (*stream, error) {
	conn, err := c.connect(dialTimeout, to.Addr)
	if err != nil {
		return nil, err
	}
	g := greeting{For: forLifeline, To: to.Name, Route: routeOf(conn.LocalAddr(), conn.RemoteAddr())}
	s, err := c.transport.handshake(handshakeTimeout+c.patienceFor(to), conn, g)
	if err == nil {
		c.untieFromKeys(s)
	}
	return s, err
}

// takeLifeline accepts a lifeline if both ends see the same addresses.
func (c *Cluster) takeLifeline(s *stream) (func(*stream), error) {
	if s.peer.Route != routeOf(s.RemoteAddr(), s.LocalAddr()) {
		return nil, errIndirect
	}
	c.untieFromKeys(s)
	return func(s *stream) { c.watchLifeline(c.ctx, s) }, nil
}

// untieFromKeys keeps a change of the keys from closing a lifeline, which would look like a hang-up. The change
// closes the link, and the lifeline then ends on purpose.
func (c *Cluster) untieFromKeys(s *stream) {
	s.forget()
	s.forget = context.AfterFunc(c.keys.streams, func() { _ = s.Conn.Close() })
}

// watchLifeline tells the node if the other end hangs up, and closes s. It returns false if the other end has closed
// s without watching it, as release 0.7 and earlier do.
func (c *Cluster) watchLifeline(ctx context.Context, s *stream) (isSupported bool) {
	defer func() { _ = s.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = s.SetReadDeadline(time.Now().Add(lifelineLingers)) })
	defer stop()

	if _, err := s.Write([]byte{0}); err != nil {
		return true
	}
	defer func() { _, _ = s.Write([]byte{0}) }() // it fails only if the other end sees a reset, or has gone
	if _, err := s.reader.ReadByte(); err != nil {
		return !errors.Is(err, io.EOF)
	}
	c.log.Debug("the lifeline is open", "peer", s.peer.From.Name)
	if _, err := s.reader.ReadByte(); errors.Is(err, io.EOF) {
		c.agent.post(func() { c.agent.node.HungUp(s.peer.From.Name) })
	}
	return true
}
