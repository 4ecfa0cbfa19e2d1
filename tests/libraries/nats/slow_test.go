//go:build unix

package nats_test

import (
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/base/retry"
	"highlander/internal/connect/servererr"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/internal/test/suite"
	"highlander/nats"
	"highlander/store"
)

// startSlow starts a server with TLS and a password, for nodes of Open or of New.
func startSlow(t *testing.T, way string) slowserver.Server {
	t.Helper()
	addr := servers.FreeAddr()
	proxy, err := netproxy.New(addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	host, _, _ := net.SplitHostPort(proxy.Addr())
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), host)
	must(t, err)
	startConfigured(t, addr, withJetStream, "max_connections: 10", "authorization { user: app, password: secret, timeout: 60 }",
		fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 60 }", cert, key))

	return slowserver.Server{Proxy: proxy, Fill: func() { fill(t, addr) }, Open: func(opts ...store.Option) (*store.Cluster, error) {
		options := client.GetDefaultOptions()
		options.Url = "tls://app:secret@" + proxy.Addr()
		if way == "Open" {
			return nats.Open(options.Url+"?ca-file="+cert, opts...)
		}
		must(t, client.RootCAs(cert)(&options))
		return nats.New(options, jetstream.KeyValueConfig{}, opts...)
	}}
}

// fill takes all connections of a server, and those that become free later. If its limit were lowered
// instead, NATS would close connections.
func fill(t *testing.T, addr string) {
	take := func() {
		if conn, err := net.Dial("tcp", addr); err == nil {
			_, _ = conn.Read(make([]byte, 1)) // the greeting
			go func() {
				_, _ = io.Copy(io.Discard, conn) // until the server refuses it, or ends
				_ = conn.Close()
			}()
		}
	}
	for range 20 {
		take()
	}
	var taking sync.WaitGroup
	t.Cleanup(taking.Wait)
	taking.Go(func() {
		for retry.Sleep(t.Context(), 10*time.Millisecond) {
			take()
		}
	})
}

func forEachWay(t *testing.T, test func(*testing.T, slowserver.Server)) {
	t.Parallel()
	for _, way := range []string{"Open", "New"} {
		t.Run(way, func(t *testing.T) {
			if way != "Open" {
				suite.NeedSoak(t)
			}
			t.Parallel()
			test(t, startSlow(t, way))
		})
	}
}

func TestSlowConnectionIsKeptOnAFullServer(t *testing.T) {
	forEachWay(t, func(t *testing.T, s slowserver.Server) { s.TestFull(t) })
}

func TestHangCostsFewLogins(t *testing.T) {
	suite.NeedSoak(t)
	forEachWay(t, func(t *testing.T, s slowserver.Server) { s.TestHang(t, 14) }) // one a second while the child runs
}

func TestDistantServer(t *testing.T) {
	suite.NeedSoak(t)
	forEachWay(t, func(t *testing.T, s slowserver.Server) { s.TestDistant(t, 2) }) // two logins, because the first might have reached a hung member
}

func TestStatusGetsPastAHungMemberBehindABalancer(t *testing.T) {
	t.Parallel()
	server := startConfigured(t, servers.FreeAddr(), withJetStream)
	netproxy.TestHungMember(t, server.addr, func(addr string) (*store.Cluster, error) { return nats.Open("nats://" + addr) })
}

func TestFullServerIsNamed(t *testing.T) {
	t.Parallel()
	secured, plain := startSlow(t, "Open"), startConfigured(t, servers.FreeAddr(), withJetStream, "max_connections: 1")
	secured.Fill()
	connect(t, plain.addr)
	node, err := secured.Open()
	must(t, err)
	for name, s := range map[string]store.Store{"with TLS": node.Store(), "without TLS": openStore(t, "nats://"+plain.addr)} {
		for range 20 { // the refusal races with the handshake
			if err := s.Swap(t.Context(), store.Record{Key: "a"}); servererr.CauseOf(err) != servererr.Full {
				t.Errorf("%s: got the error %v", name, err)
			}
		}
		must(t, s.Close())
	}
}
