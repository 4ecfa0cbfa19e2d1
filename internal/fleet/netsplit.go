package fleet

import (
	"context"
	"net"
	"slices"
	"sync/atomic"

	"highlander/gossip"
)

// Network cuts a node of an embedded cluster off from others, without any privilege. It forwards
// what the node sends, except to addresses that are cut off. For a netsplit, call Split at both ends.
type Network struct {
	cut  atomic.Pointer[cut]
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// cut is a list of addresses that are cut off.
type cut struct {
	addrs        []string
	dropsReplies bool
	over         chan struct{} // closed by the next Cut or Split
}

// NewNetwork returns the network of a node that is about to use port. It cuts nothing off yet.
func NewNetwork(port *gossip.Port) *Network {
	n := &Network{dial: port.Dial}
	n.cut.Store(&cut{over: make(chan struct{})})
	send := port.Send
	port.Dial = n.dialUncut
	port.Send = func(packet []byte, addr string) error {
		if n.isCut(addr) {
			return nil
		}
		return send(packet, addr)
	}
	return n
}

// Cut drops everything that is sent to addrs, host:port, from now on: packets are
// lost, dialing times out, and data written to a stream that this node has opened is
// dropped. It replaces an earlier Cut; without addrs it ends the cut.
func (n *Network) Cut(addrs ...string) {
	close(n.cut.Swap(&cut{addrs: addrs, over: make(chan struct{})}).over)
}

// Split is like Cut, but also drops the replies on the streams that this node has opened. The other end
// cannot drop them, and they would make it look alive for seconds longer than in a real netsplit.
func (n *Network) Split(addrs ...string) {
	close(n.cut.Swap(&cut{addrs: addrs, dropsReplies: true, over: make(chan struct{})}).over)
}

func (n *Network) isCut(addr string) bool { return slices.Contains(n.cut.Load().addrs, addr) }

// dialUncut connects to addr. If a cut ends before ctx, dialing goes on, as with the kernel's
// retransmissions.
func (n *Network) dialUncut(ctx context.Context, network, addr string) (net.Conn, error) {
	for c := n.cut.Load(); slices.Contains(c.addrs, addr); c = n.cut.Load() {
		select {
		case <-c.over:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		}
	}
	conn, err := n.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &stream{conn, n, addr}, nil
}

// stream is a stream that was dialed.
type stream struct {
	net.Conn
	from *Network
	to   string
}

func (s *stream) Write(b []byte) (int, error) {
	if s.from.isCut(s.to) {
		return len(b), nil
	}
	return s.Conn.Write(b)
}

func (s *stream) Read(b []byte) (int, error) {
	for {
		n, err := s.Conn.Read(b)
		if c := s.from.cut.Load(); err != nil || !c.dropsReplies || !slices.Contains(c.addrs, s.to) {
			return n, err
		}
	}
}
