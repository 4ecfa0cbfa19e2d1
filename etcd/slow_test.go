package etcd_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"highlander/etcd"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/proxytest"
	"highlander/store"
	"highlander/store/storetest"
)

// eachWayToOpen runs a test with Open and with New. open returns the store of a member.
func eachWayToOpen(t *testing.T, test func(t *testing.T, open func(addr string) store.Store)) {
	t.Run("open", func(t *testing.T) {
		t.Parallel()
		test(t, func(addr string) store.Store { return openStore(t, "etcd://"+addr) })
	})
	t.Run("new", func(t *testing.T) {
		t.Parallel()
		test(t, func(addr string) store.Store {
			c, err := etcd.New(newClient(t, addr), "")
			must(t, err)
			return c.Store()
		})
	})
}

func asStandby(t *testing.T) context.Context {
	return hooks.WithRole(t.Context(), func() hooks.Role { return hooks.Standby })
}

// swapImpatiently repeats a write with a short time-out until it succeeds.
func swapImpatiently(t *testing.T, s store.Store) {
	t.Helper()
	for end := time.Now().Add(patience); ; {
		ctx, cancel := context.WithTimeout(asStandby(t), 400*time.Millisecond)
		err := s.Swap(ctx, store.Record{Key: "a", Value: "1"})
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

func TestAHandshakeOutlastsItsRequest(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	eachWayToOpen(t, func(t *testing.T, open func(string) store.Store) {
		p, err := netproxy.New(server.Endpoints()[0])
		must(t, err)
		defer p.Close()
		p.Stall(2 * time.Second)
		s := open(p.Addr())
		defer func() { must(t, s.Close()) }()
		swapImpatiently(t, s)
		if n := p.Accepted(); n > 2 { // a program's client has a connection of its own
			t.Errorf("%d connections, want at most 2", n)
		}
	})
}

func TestStatusGetsPastAHungMemberBehindABalancer(t *testing.T) {
	t.Parallel()
	netproxy.TestHungMember(t, startServer(t, 1).Endpoints()[0], func(addr string) (*store.Cluster, error) { return etcd.Open("etcd://" + addr) })
}

func TestALoginOutlastsItsRequest(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	f := startFront(t, server.Endpoints()[0], 0)
	f.loginDelay.Store(int64(time.Second))
	s := openStore(t, "etcd://"+f.addr+"?"+addUser(t, server, "/highlander/"))
	defer func() { must(t, s.Close()) }()
	swapImpatiently(t, s)
	if n := f.logins.Load(); n != 1 {
		t.Errorf("%d logins, want 1", n)
	}
}

func TestASlowConnectionIsKept(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	eachWayToOpen(t, func(t *testing.T, open func(string) store.Store) {
		f := startFront(t, server.Endpoints()[0], 0)
		p, err := netproxy.New(f.addr)
		must(t, err)
		defer p.Close()
		s := open(p.Addr())
		defer func() { must(t, s.Close()) }()
		storetest.First(t, s)

		must(t, f.listener.Close())
		start := time.Now()
		p.Stall(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_ = s.Watch(ctx, func(store.Changes) {}) // it times out
		for hasRead := false; !hasRead; {
			ctx, cancel := context.WithCancel(t.Context())
			err := s.Watch(ctx, func(store.Changes) { hasRead = true; cancel() })
			cancel()
			if err != nil && strings.Contains(err.Error(), "TLS") {
				t.Fatalf("a full server causes advice on TLS: %v", err)
			}
			if time.Since(start) > patience {
				t.Fatalf("no Watch begins: %v", err)
			}
		}
	})
}

func TestASilentDialThroughAProxyIsRepeated(t *testing.T) {
	proxytest.InEnvironment(t, []string{"HTTPS_PROXY"}, func(p *proxytest.Proxy) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var dials atomic.Int64
		p.Hold(t, "etcd.test", func() {
			if dials.Add(1) == 3 {
				cancel()
			}
		})
		if err := swapError(ctx, t, openStore(t, "etcd://etcd.test")); ctx.Err() == nil {
			t.Errorf("after only %d dials: %v", dials.Load(), err)
		}
	})
}

func TestAnOverloadIsMarkedAsSlow(t *testing.T) {
	t.Parallel()
	for answer, isSlow := range map[error]bool{rpctypes.ErrGRPCTimeout: true, rpctypes.ErrGRPCRequestTooManyRequests: true, rpctypes.ErrGRPCNoLeader: false} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return answer }))
		go func() { _ = server.Serve(listener) }()
		err = swapError(t.Context(), t, openStore(t, "etcd://"+listener.Addr().String()))
		server.Stop()
		if cause := servererr.CauseOf(err); !errors.Is(err, rpctypes.Error(answer)) || (cause == servererr.Slow) != isSlow {
			t.Errorf("%v: got %v with the cause %q", answer, err, cause)
		}
	}
}
