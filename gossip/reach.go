package gossip

import (
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"highlander/gossip/internal/coordinator"
)

// If two nodes cannot reach each other, a third node, the relay, passes their streams on.

const (
	maxRelays    = 2                     // how many relays are tried
	refuseWithin = 50 * time.Millisecond // how long a host may take to refuse a packet
)

// errPortRefuses says that a port refuses connections and packets: see coordinator.Node.Refused.
var errPortRefuses = errors.New("its port refuses connections and packets")

// errSiblingEnded is the answer of a relay on whose own host the port is free. Its text is part of the protocol.
var errSiblingEnded = &refusedError{"no process of the relay's host has that port"}

// connect opens a connection to another node. A starved process learns late that it is open.
func (c *Cluster) connect(within time.Duration, addr string) (net.Conn, error) {
	if c.agent.starved.Load() {
		within += c.cfg.Patience
	}
	conn, err := c.transport.connect(within, addr)
	c.agent.starvation.noteError(err)
	return conn, err
}

// greet exchanges greetings with a node, and no more. It returns the answer.
func (c *Cluster) greet(within time.Duration, addr string, g greeting) (greeting, error) {
	conn, err := c.connect(dialTimeout, addr)
	if err != nil {
		return greeting{}, err
	}
	s, err := c.transport.handshake(within, conn, g)
	if err != nil {
		return greeting{}, err
	}
	_ = s.Close()
	c.closedPorts.remove(addr) // only after the handshake: the wrong node may answer at a private address
	return s.peer, nil
}

// patienceFor returns how long an exchange with p may take: either end may be the slow one.
func (c *Cluster) patienceFor(p coordinator.Peer) time.Duration {
	return max(p.Patience, c.cfg.Patience)
}

// reach opens a stream to a member. The error is errEnded, errSiblingEnded or errPortRefuses if its
// process has ended, or seems to. ck, which may be nil, is told while a connection waits for the answer.
func (c *Cluster) reach(to coordinator.Peer, purpose string, ck *check) (s *stream, err error) {
	handshake := func(conn net.Conn, isRelayed bool) (*stream, error) {
		ck.setAccepted(true)
		defer ck.setAccepted(false)
		g := greeting{For: purpose, To: to.Name, Relayed: isRelayed}
		if ck != nil {
			g.DeadPredecessor = ck.deadPredecessor
		}
		return c.transport.handshake(handshakeTimeout+c.patienceFor(to), conn, g)
	}

	// A node that memberlist does not list has less than dialTimeout to answer. So if its last stream
	// needed a relay, the direct attempt is brief.
	directTimeout := dialTimeout
	if c.relayed.has(to) {
		directTimeout /= 8
	}
	defer func() { c.noteRoute(to, err == nil && s.isRelayed) }()

	conn, err := c.connect(directTimeout, to.Addr)
	if err == nil {
		s, err = handshake(conn, false)
	}
	if err == nil {
		c.closedPorts.remove(to.Addr)
	}
	if err == nil || errors.Is(err, errEnded) || c.ctx.Err() != nil {
		return s, err
	}

	for _, relay := range c.agent.state().relaysTo(to, isConnRefused(err)) {
		through, relayErr := c.transport.dial(handshakeTimeout, relay.Addr, greeting{For: forRelay, To: relay.Name, RelayTo: to.Addr})
		if errors.Is(relayErr, errSiblingEnded) {
			return nil, errSiblingEnded
		}
		if relayErr != nil {
			continue
		}
		// Both ends still prove to each other that they have a key.
		if s, relayErr = handshake(through, true); relayErr == nil || errors.Is(relayErr, errEnded) {
			return s, relayErr
		}
	}
	if isConnRefused(err) && c.seemsEnded(to) {
		err = errPortRefuses
	}
	return nil, err
}

// noteRoute remembers whether a stream with p has needed a relay.
func (c *Cluster) noteRoute(p coordinator.Peer, isRelayed bool) {
	if isRelayed {
		c.relayed.add(p)
	} else {
		c.relayed.remove(p.Addr)
	}
}

// relaysTo returns the members to try as relays: a few on different third hosts, and a sibling of the
// node. A slow one would delay the news that a process has ended.
//
// After a refusal the sibling goes first, as it can tell an ended process from a firewall. refusesPackets
// cannot if the firewall rejects packets too, and it needs an ICMP error, of which Linux sends only
// one a second to all processes of a host.
func (s state) relaysTo(to coordinator.Peer, wasRefused bool) []coordinator.Peer {
	var third, siblings []coordinator.Peer
	for _, p := range s.members {
		switch {
		case p.Name == to.Name, p.SameHost(s.self), slices.Contains(s.slow, p.Name):
		case p.SameHost(to):
			siblings = append(siblings, p)
		case len(third) < maxRelays && !slices.ContainsFunc(third, p.SameHost):
			third = append(third, p)
		}
	}
	if len(siblings) == 0 {
		return third
	}

	// The lowest port is the most likely to be open.
	sibling := slices.MinFunc(siblings, func(a, b coordinator.Peer) int { return portOf(a.Addr) - portOf(b.Addr) })
	if wasRefused {
		return slices.Insert(third, 0, sibling)
	}
	return append(third, sibling)
}

// seemsEnded reports whether a node that has refused a stream refuses packets too and, if it is on
// this host, whether its port is free.
func (c *Cluster) seemsEnded(node coordinator.Peer) bool {
	return (!c.isSibling(node) || c.isFreeOnOwnHost(node.Addr)) && c.refusesPackets(node)
}

// refusesPackets reports whether the port of a node that has refused a stream refuses packets, too.
// Otherwise a firewall rejects only its streams, and the node answers a ping, unless packets are lost.
//
// On Windows it always returns false, because Go turns off the reports of refused packets (SIO_UDP_CONNRESET).
func (c *Cluster) refusesPackets(node coordinator.Peer) bool {
	conn, err := c.cfg.Port.dialUDP(c.ctx, "udp", node.Addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	for start := time.Now(); time.Since(start) < c.cfg.peerTimeout && c.ctx.Err() == nil; {
		_ = conn.SetDeadline(time.Now().Add(refuseWithin))
		_, sent := conn.Write(nil) // an empty packet, which the node ignores; the error is that of an earlier packet
		_, received := conn.Read(make([]byte, 1))
		if isConnRefused(sent) || isConnRefused(received) {
			return true
		}
		if _, err := c.memberlist.Ping(node.Name, conn.RemoteAddr()); err == nil {
			return false
		}
	}
	return false
}

// relay connects to a member or to a port in the range of this host, and returns a function that passes a stream on to it.
func (c *Cluster) relay(addr string) (func(*stream), error) {
	isSiblingAt := func(p coordinator.Peer) bool { return p.Addr == addr && c.isSibling(p) }
	// This node may already have dropped a sibling that has ended.
	isOwnHost := slices.ContainsFunc(c.agent.state().members, isSiblingAt) || slices.Contains(c.cfg.portRange(c.firstOwnAddr()), addr)
	if !isOwnHost && !c.isMemberAt(addr) {
		return nil, errors.New("the relay knows no such node")
	}
	conn, err := c.transport.connect(dialTimeout, addr)
	if isOwnHost && isConnRefused(err) && c.isFreeOnOwnHost(addr) && c.refusesPackets(coordinator.Peer{Addr: addr}) {
		return nil, errSiblingEnded
	}
	if err != nil {
		return nil, err
	}
	to := c.transport.newStream(conn, nil)
	return func(from *stream) {
		c.transport.serving.Go(func() {
			_, _ = io.Copy(from, to)
			_ = from.Close()
		})
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}, nil
}
