package hooks

import (
	"context"
	"net"
	"net/netip"
)

// Packets is the part of a [net.UDPConn] that a node uses.
type Packets interface {
	ReadFrom(b []byte) (int, net.Addr, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	Close() error
}

// Dial is like [net.Dialer.DialContext], for the networks "tcp" and "udp".
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// NewPort returns a *gossip.Port on the sockets of a simulated network. Package gossip sets it.
var NewPort func(tcp net.Listener, udp Packets, dial Dial) any
