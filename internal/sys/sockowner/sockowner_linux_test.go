package sockowner

import (
	"net"
	"os"
	"testing"

	"highlander/internal/test/suite"
)

func TestOnlyAnOpenSocketHasAnOwner(t *testing.T) {
	if !Works() {
		suite.Need(t, "network", os.ErrInvalid)
	}
	expect := func(what string, isOpen bool, uid int, err error) {
		t.Helper()
		if (err == nil) != isOpen || isOpen && uid != os.Geteuid() {
			t.Errorf("%s: uid %d, error %v", what, uid, err)
		}
	}
	for _, ip := range []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback} {
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip})
		if err != nil && ip.To4() == nil {
			continue // this host has no IPv6
		}
		suite.Must(t, err)
		server := ln.Addr().(*net.TCPAddr).AddrPort()
		conn, err := net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
		suite.Must(t, err)
		client := conn.LocalAddr().(*net.TCPAddr).AddrPort()

		uid, err := OfListener(server)
		expect("the listener", true, uid, err)
		uid, err = OfClient(client, server)
		expect("the client", true, uid, err)
		suite.Must(t, conn.Close())
		uid, err = OfClient(client, server)
		expect("a client that has closed", false, uid, err)
		suite.Must(t, ln.Close())

		ln, err = net.ListenTCP("tcp", &net.TCPAddr{IP: ip})
		suite.Must(t, err)
		uid, err = OfClient(ln.Addr().(*net.TCPAddr).AddrPort(), server)
		expect("a listener at the address of a client", false, uid, err)
		suite.Must(t, ln.Close())
	}
}

func BenchmarkOfListener(b *testing.B) {
	addr := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}).AddrPort()
	for b.Loop() {
		if _, err := OfListener(addr); err == nil {
			b.Fatal("a closed port has an owner")
		}
	}
}
