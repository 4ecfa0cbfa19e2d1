package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/gossip"
	"highlander/internal/test/suite"
)

// systemText returns the operating system's part of an error's text, which differs on Windows.
func systemText(err error) string {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno.Error()
}

func TestConfigSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)
	key := make([]byte, 16)
	loopback := "127.0.0.1:0"
	_, missing := os.Open("/does/not/exist")
	_, foreign := net.Listen("tcp", "192.0.2.1:7946")
	for _, test := range []struct {
		cfg  gossip.Config
		want string
	}{
		{gossip.Config{Bind: loopback, Name: long}, `name has 300 bytes; at most 128 are allowed`},
		{gossip.Config{Bind: loopback, Name: "a#b"}, `name "a#b": '#', spaces and control characters are not allowed`},
		{gossip.Config{Bind: loopback, Name: "a b"}, `name "a b": '#', spaces and control characters are not allowed`},
		{gossip.Config{Bind: loopback, Name: "a\x00"}, `name "a\x00": '#', spaces and control characters are not allowed`},
		{gossip.Config{Bind: loopback, Name: "a\xff"}, `name "a\xff" is not UTF-8`},
		{gossip.Config{Bind: loopback, Label: long}, `label has 300 bytes; at most 255 are allowed`},
		{gossip.Config{Bind: loopback, Label: "caf\xe9"}, `label "caf\xe9": it must be UTF-8`},

		{gossip.Config{Bind: "127.0.0.1"}, `bind address "127.0.0.1": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: ":7946"}, `bind address ":7946": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: "localhost:7946"}, `bind address "localhost:7946": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: "127.0.0.1:x"}, `bind address "127.0.0.1:x": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: "127.0.0.1:65536"}, `bind address "127.0.0.1:65536": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: "0.0.0.0:0"}, `bind address 0.0.0.0:0 is reachable from other machines, and there is no key; set key-file (in a shell, quote the URL), or insecure=true to do without`},
		{gossip.Config{Bind: "192.0.2.1:7946", Insecure: true}, "cannot listen on address 192.0.2.1:7946: " + systemText(foreign)},

		{gossip.Config{Bind: loopback, Advertise: "10.0.0.1"}, `advertise "10.0.0.1": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: loopback, Advertise: "host:7946"}, `advertise "host:7946": IP:PORT is allowed, such as 127.0.0.1:7946`},
		{gossip.Config{Bind: loopback, Advertise: "10.0.0.1:0"}, `advertise "10.0.0.1:0": others cannot reach that; an IP and a port other than 0 are needed`},
		{gossip.Config{Bind: loopback, Advertise: "0.0.0.0:7946"}, `advertise "0.0.0.0:7946": others cannot reach that; an IP and a port other than 0 are needed`},

		{gossip.Config{Bind: loopback, Join: []string{"a", ""}}, `join "": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{":7946"}}, `join ":7946": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"a:b"}}, `join "a:b": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"a:0"}}, `join "a:0": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"[]"}}, `join "[]": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"[::1"}}, `join "[::1": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"fe80::1%eth0:7"}}, `join "fe80::1%eth0:7": HOST and HOST:PORT are allowed, with a port other than 0`},
		{gossip.Config{Bind: loopback, Join: []string{"a:1:2"}}, `join "a:1:2": HOST and HOST:PORT are allowed, with a port other than 0`},

		{gossip.Config{Bind: loopback, Keys: [][]byte{key, make([]byte, 15)}}, `key 2 has 15 bytes; 16, 24 and 32 are allowed`},
		{gossip.Config{Bind: loopback, Keys: [][]byte{{}}}, `key 1 has 0 bytes; 16, 24 and 32 are allowed`},
		{gossip.Config{Bind: loopback, Keys: [][]byte{key}, KeyFile: "f"}, `keys and key-file are both set; one of them is allowed`},
		{gossip.Config{Bind: loopback, KeyFile: "/does/not/exist"}, "key-file /does/not/exist: " + systemText(missing)},
		{gossip.Config{Bind: "0.0.0.0:0", KeyFile: "/"}, `key-file /: it is not a regular file`},
		{gossip.Config{Bind: loopback, Expect: -1}, `expect is -1; it must not be negative`},
	} {
		c, err := gossip.Join(t.Context(), test.cfg)
		if err == nil {
			c.Close()
		}
		if want := "gossip: " + test.want; err == nil || err.Error() != want {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}

func TestPortInUse(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, addr := range []string{tcp.Addr().String(), udp.LocalAddr().String()} {
		_, err := gossip.Join(t.Context(), gossip.Config{Bind: addr})
		if want := fmt.Sprintf("gossip: cannot listen on address %s: address already in use; to let several processes of a host share the URL, add ports=8 to it on every host", addr); err == nil || err.Error() != want {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}

func TestJoinThatFailsClosesItsPort(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	enough := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(enough)
	transport := bind(t, 0)
	for expect, want := range map[int]string{-1: "gossip: expect is -1; it must not be negative", 2: "gossip: join: 1 of 2 nodes found: enough"} {
		_, err := w.tryJoinAs(ctx, gossip.Config{Expect: expect}, transport, "n")
		if err == nil || err.Error() != want || expect > 0 && !errors.Is(err, enough) {
			t.Errorf("with %d expected nodes, Join returns %v, want %s", expect, err, want)
		}
		transport = bind(t, portOf(t, addrOf(transport))) // its port is free again
	}
	transport.port.Close()
}

// Three nodes on one machine find each other without any configuration.
func TestNoConfigurationAtAll(t *testing.T) {
	t.Parallel()
	if suite.RunIsolated(t) {
		return
	}
	w := newWorld(t)
	var nodes []*gossip.Cluster
	for range 3 {
		c, err := gossip.Join(t.Context(), gossip.Config{Logger: w.log})
		if err != nil {
			t.Fatal(err)
		}
		w.nodes = append(w.nodes, c)
		nodes = append(nodes, c)
	}
	w.see(3, nodes...)
	if name, _, _ := strings.Cut(nodes[0].Node(), "#"); name == "" {
		t.Errorf("the node is called %q, want the name of the host in it", nodes[0].Node())
	}
}
