// Package sockowner asks the kernel which user owns a socket of this host. Only Linux can tell.
package sockowner

import (
	"net/netip"
	"syscall"
)

// socket describes the socket to look for.
type socket struct {
	protocol uint8
	local    netip.AddrPort
	remote   netip.AddrPort // zero for a listener
}

// OfListener returns the user who accepts TCP connections at addr.
func OfListener(addr netip.AddrPort) (uid int, err error) {
	return ownerOf(socket{protocol: syscall.IPPROTO_TCP, local: addr})
}

// OfListeners returns the users who accept TCP connections at addrs. It omits the addresses without a listener.
func OfListeners(addrs []netip.AddrPort) (map[netip.AddrPort]int, error) {
	sockets := make([]socket, len(addrs))
	for i, addr := range addrs {
		sockets[i] = socket{protocol: syscall.IPPROTO_TCP, local: addr}
	}
	owners, err := lookUp(sockets)
	uids := map[netip.AddrPort]int{}
	for _, s := range sockets {
		if uid, isOpen := owners[s]; isOpen {
			uids[s.local] = uid
		}
	}
	return uids, err
}

// OfClient returns the user who has opened the TCP connection between two addresses.
func OfClient(from, to netip.AddrPort) (uid int, err error) {
	return ownerOf(socket{syscall.IPPROTO_TCP, from, to})
}

// OfSender returns the user whose UDP socket has sent a packet, if that socket is still open.
func OfSender(from, to netip.AddrPort) (uid int, err error) {
	return ownerOf(socket{syscall.IPPROTO_UDP, from, to})
}

func ownerOf(s socket) (uid int, err error) {
	owners, err := lookUp([]socket{s})
	uid, isOpen := owners[s]
	if err == nil && !isOpen {
		err = syscall.ENOENT
	}
	return uid, err
}
