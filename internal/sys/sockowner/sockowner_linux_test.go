package sockowner

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

var sources = map[string]func() (source, error){"netlink": openNetlink, "proc": openProc}

// use makes the package ask one source until the test ends.
func use(t testing.TB, name string) {
	t.Helper()
	s, err := try(sources[name])
	if err != nil {
		suite.Need(t, name, err)
	}
	chosen = s
	t.Cleanup(func() {
		s.close()
		chosen = nil
	})
}

func TestOnlyAnOpenSocketHasAnOwner(t *testing.T) {
	for name := range sources {
		for _, ip := range []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback} {
			t.Run(name+"/"+ip.String(), func(t *testing.T) {
				use(t, name)
				testOwners(t, ip)
			})
		}
	}
}

func testOwners(t *testing.T, ip net.IP) {
	expect := func(what string, isOpen bool, uid int, err error) {
		t.Helper()
		if (err == nil) != isOpen || isOpen && uid != os.Geteuid() {
			t.Errorf("%s: uid %d, error %v", what, uid, err)
		}
	}
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip})
	if err != nil && ip.To4() == nil {
		t.Skip("this host has no IPv6")
	}
	suite.Must(t, err)
	server := ln.Addr().(*net.TCPAddr).AddrPort()
	conn, err := net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
	suite.Must(t, err)
	client := conn.LocalAddr().(*net.TCPAddr).AddrPort()

	uid, err := OfListener(server)
	expect("the listener", true, uid, err)
	if uids, err := OfListeners([]netip.AddrPort{client, server}); err != nil || len(uids) != 1 || uids[server] != uid {
		t.Errorf("the listeners at %s and %s are %v, error %v", client, server, uids, err)
	}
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

func TestWaitingRequestsShareOneReading(t *testing.T) {
	use(t, "proc")
	tables := chosen.(proc)[oneListener]
	enqueue := func() (socket, *batch) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		suite.Must(t, err)
		t.Cleanup(func() { _ = ln.Close() })
		s := socket{protocol: syscall.IPPROTO_TCP, local: ln.Addr().(*net.TCPAddr).AddrPort()}
		return s, tables.enqueue([]socket{s})
	}
	_, first := enqueue()
	enqueue()
	if owners, err := first.read(); err != nil || len(owners) != 2 {
		t.Errorf("the first reading finds %v, error %v", owners, err)
	}
	late, next := enqueue()
	owners, err := next.read()
	if _, isFound := owners[late]; !isFound {
		t.Errorf("a later request gets %v, error %v", owners, err)
	}
}

func TestListenerIsFoundWhileTheConnectionsAreBeingRead(t *testing.T) {
	use(t, "proc")
	busy := &chosen.(proc)[connections].reading
	busy.Lock()
	defer busy.Unlock()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	suite.Must(t, err)
	defer func() { _ = ln.Close() }()
	if uid, err := OfListener(ln.Addr().(*net.TCPAddr).AddrPort()); err != nil || uid != os.Geteuid() || !IsSlow() {
		t.Errorf("uid %d, error %v; the source counts as slow: %t", uid, err, IsSlow())
	}
}

// The rows are in gVisor's format, in which listeners do not come first.
func TestRowsOfATableMatchAsTheKernelRoutes(t *testing.T) {
	if parseAddr("0100007F:0001").Addr().String() != "127.0.0.1" {
		t.Skip("the table is from a little-endian host")
	}
	const any4, any6, loopback, mapped = "00000000", "00000000000000000000000000000000", "0100007F", "0000000000000000FFFF00000100007F"
	table := "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	for uid, r := range []string{
		1: loopback + ":0050 " + loopback + ":1000 01",
		2: loopback + ":1000 " + loopback + ":0050 01",
		3: loopback + ":0050 " + any4 + ":0000 0A",
		4: any4 + ":0051 " + any4 + ":0000 0A",
		5: any6 + ":0051 " + any6 + ":0000 0A",
		6: mapped + ":1001 " + mapped + ":0050 01",
		7: loopback + ":0052 " + any4 + ":0000 07",
	} {
		table += fmt.Sprintf("%4d: %s 00000000:00000000 00:00000000 00000000 %5d        0        9 1 0000000000000000 0 0 0 0 -1\n", uid, r, uid)
	}

	const tcp, udp = syscall.IPPROTO_TCP, syscall.IPPROTO_UDP
	for _, c := range []struct {
		protocol      uint8
		local, remote string
		uid           int // zero: no owner
	}{
		{tcp, "127.0.0.1:80", "", 3},
		{tcp, "127.0.0.2:80", "", 0},
		{tcp, "127.0.0.1:81", "", 4},
		{tcp, "[::1]:81", "", 5},
		{tcp, "127.0.0.1:82", "", 0},
		{tcp, "127.0.0.1:4096", "127.0.0.1:80", 2},
		{tcp, "127.0.0.1:4096", "127.0.0.1:81", 0},
		{tcp, "127.0.0.2:4096", "127.0.0.1:80", 0},
		{tcp, "127.0.0.1:4097", "127.0.0.1:80", 6},
		{udp, "127.0.0.1:82", "127.0.0.1:80", 7},
		{udp, "127.0.0.2:82", "127.0.0.1:80", 0},
		{udp, "127.0.0.1:4096", "127.0.0.1:80", 2},
		{udp, "127.0.0.1:4096", "127.0.0.1:81", 0},
	} {
		remote, _ := netip.ParseAddrPort(c.remote) // zero for a listener
		s, owners := socket{c.protocol, netip.MustParseAddrPort(c.local), remote}, map[socket]int{}
		suite.Must(t, findOwners(bufio.NewScanner(strings.NewReader(table)), []socket{s}, owners))
		if owners[s] != c.uid {
			t.Errorf("%v belongs to uid %d; want %d", s, owners[s], c.uid)
		}
	}
}

// BenchmarkOfClient looks for a connection that has gone, which is the slowest case.
func BenchmarkOfClient(b *testing.B) {
	for _, connections := range []int{0, 5000} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		suite.Must(b, err)
		b.Cleanup(func() { _ = ln.Close() })
		for range connections {
			client, err := net.Dial("tcp", ln.Addr().String())
			suite.Must(b, err)
			server, err := ln.Accept()
			suite.Must(b, err)
			b.Cleanup(func() { _, _ = client.Close(), server.Close() })
		}
		addr := ln.Addr().(*net.TCPAddr).AddrPort()
		for name := range sources {
			b.Run(fmt.Sprintf("%s/sockets=%d", name, 2*connections), func(b *testing.B) {
				use(b, name)
				for b.Loop() {
					if _, err := OfClient(addr, addr); err == nil {
						b.Fatal("a missing connection has an owner")
					}
				}
			})
		}
	}
}
