package memnet

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"

	"highlander/internal/base/retry"
)

const (
	backlog   = 128         // connections or packets that wait at a port; more are dropped
	dialRetry = time.Second // after an attempt to connect got no answer
)

// Port is all sockets of one process: a [net.Listener], the UDP port of the same number, and their
// connections.
type Port struct {
	network  *Network
	addr     netip.AddrPort
	incoming chan *conn
	packets  chan packet
	closed   chan struct{}
	conns    map[*conn]bool
}

type packet struct {
	data []byte
	from netip.AddrPort
}

// Listen opens the first free port of a host, from addr on.
func (n *Network) Listen(addr netip.AddrPort) *Port {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.ports[addr] != nil {
		addr = netip.AddrPortFrom(addr.Addr(), addr.Port()+1)
	}
	n.ports[addr] = &Port{
		network: n, addr: addr, conns: map[*conn]bool{},
		incoming: make(chan *conn, backlog), packets: make(chan packet, backlog), closed: make(chan struct{}),
	}
	return n.ports[addr]
}

func (p *Port) isOpen() bool { return p.network.ports[p.addr] == p }

// Addr implements [net.Listener].
func (p *Port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.addr) }

// Accept implements [net.Listener].
func (p *Port) Accept() (net.Conn, error) {
	select {
	case c := <-p.incoming:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close closes all sockets, as the end of a process does. It may be called again.
func (p *Port) Close() error {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.isOpen() {
		delete(p.network.ports, p.addr)
		close(p.closed)
		for c := range p.conns {
			c.close()
		}
	}
	return nil
}

// ReadFrom is like [net.UDPConn.ReadFrom].
func (p *Port) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case packet := <-p.packets:
		return copy(b, packet.data), net.UDPAddrFromAddrPort(packet.from), nil
	case <-p.closed:
		return 0, nil, net.ErrClosed
	}
}

// WriteToUDPAddrPort is like [net.UDPConn.WriteToUDPAddrPort].
func (p *Port) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if !p.isOpen() {
		return 0, net.ErrClosed
	}

	data := bytes.Clone(b)
	n.after(n.latency, func() {
		if peer := n.ports[to]; peer != nil && n.connects(p.addr, to) && len(peer.packets) < backlog {
			peer.packets <- packet{data, p.addr}
		}
	})
	return len(b), nil
}

// Dial is like [net.Dialer.DialContext]. A connection of the network "udp" carries no data: it
// only shows whether its packets are refused.
func (p *Port) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	if network == "udp" {
		return probe{newConn(p, to)}, nil
	}

	for pause := 2 * p.network.latency; retry.Sleep(ctx, pause); pause = dialRetry {
		if c, err := p.connect(to); err != syscall.ETIMEDOUT {
			return c, err
		}
	}
	return nil, ctx.Err()
}

// connect makes one attempt to open a stream.
func (p *Port) connect(to netip.AddrPort) (net.Conn, error) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.ports[to]
	switch {
	case !p.isOpen():
		return nil, net.ErrClosed
	case !n.connects(p.addr, to), peer != nil && len(peer.incoming) == backlog:
		return nil, syscall.ETIMEDOUT
	case peer == nil:
		return nil, syscall.ECONNREFUSED
	}

	near, far := newConn(p, to), newConn(peer, p.addr)
	near.peer, far.peer = far, near
	p.conns[near], peer.conns[far] = true, true
	near.keepAlive(0)
	peer.incoming <- far
	return near, nil
}

// probe is a connected UDP socket.
type probe struct{ *conn }

func (p probe) Write(b []byte) (int, error) {
	n := p.network
	n.after(2*n.latency, func() {
		if n.connects(p.port.addr, p.remote) && n.ports[p.remote] == nil {
			p.fail(syscall.ECONNREFUSED)
		}
	})
	return len(b), nil
}

func (probe) Close() error { return nil }
