// Package sockowner asks the kernel which user owns a socket of this host. Only Linux can tell.
package sockowner

import (
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
)

// OfListener returns the user who accepts TCP connections at addr.
func OfListener(addr netip.AddrPort) (uid int, err error) {
	return lookUp(syscall.IPPROTO_TCP, addr, netip.AddrPort{})
}

// OfClient returns the user who has opened the TCP connection between two addresses.
func OfClient(from, to netip.AddrPort) (uid int, err error) {
	return lookUp(syscall.IPPROTO_TCP, from, to)
}

// OfSender returns the user whose UDP socket has sent a packet, if that socket is still open.
func OfSender(from, to netip.AddrPort) (uid int, err error) {
	return lookUp(syscall.IPPROTO_UDP, to, from) // for UDP, the kernel looks for the receiver of the reply
}

// Works reports whether this system names the owners of TCP sockets.
var Works = sync.OnceValue(func() bool {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return false
	}
	defer func() { _ = ln.Close() }()
	uid, err := OfListener(ln.Addr().(*net.TCPAddr).AddrPort())
	return err == nil && uid == os.Geteuid()
})
