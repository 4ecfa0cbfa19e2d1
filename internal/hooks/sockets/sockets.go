// Package sockets lets a simulation run nodes of package gossip on its own network. It is apart from
// package hooks so that the root package does not depend on package net.
package sockets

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

// NewPort returns a *gossip.Port that uses the given sockets. Package gossip sets it.
var NewPort func(tcp net.Listener, udp Packets, dial Dial) any
