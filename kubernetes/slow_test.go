package kubernetes_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/proxytest"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

func asStandby(t *testing.T) context.Context {
	return hooks.WithRole(t.Context(), func() hooks.Role { return hooks.Standby })
}

func TestAHandshakeOutlastsItsWatch(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	p, err := netproxy.New(n.addr())
	must(t, err)
	defer p.Close()
	s := openStore(t, n.urlAt(p.Addr()))
	defer func() { must(t, s.Close()) }()

	p.Stall(2 * time.Second)
	for range 20 {
		ctx, cancel := context.WithTimeout(asStandby(t), 100*time.Millisecond)
		_ = s.Watch(ctx, func(store.Changes) {}) // it times out
		cancel()
	}
	storetest.First(t, s)
	if n := p.Accepted(); n > 3 { // on a busy machine, a dial may seem silent
		t.Errorf("%d connections, want about 1", n)
	}
}

func TestASilentDialIsRepeated(t *testing.T) {
	t.Parallel()
	p := proxytest.Start(t)
	for _, s := range storesFor(t, "https://kube.test", p.URL) {
		ctx, cancel := context.WithCancel(t.Context())
		var dials atomic.Int64
		p.Hold(t, "kube.test", func() {
			if dials.Add(1) == 3 {
				cancel()
			}
		})
		if err := s.Watch(ctx, func(store.Changes) {}); ctx.Err() == nil {
			t.Errorf("after only %d dials: %v", dials.Load(), err)
		}
		cancel()
	}
}

func TestASlowConnectionIsKept(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	r := newRoute(t, n.addr())
	s := openStore(t, n.urlAt(r.addr))
	defer func() { must(t, s.Close()) }()
	w := storetest.Watch(t, s)

	must(t, r.listener.Close())
	r.begin(hung)
	w.AwaitEnd()
	r.end()
	storetest.First(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
}

func TestAnOverloadIsMarkedAsSlowAndCostsNoHandshake(t *testing.T) {
	t.Parallel()
	for status, isSlow := range map[int]bool{http.StatusTooManyRequests: true, http.StatusGatewayTimeout: true, http.StatusServiceUnavailable: false} {
		clients := make(chan string, 100)
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			clients <- r.RemoteAddr
			w.WriteHeader(status)
		}))
		server.EnableHTTP2 = true
		server.StartTLS()
		defer server.Close()
		kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
		must(t, servers.WriteKubeconfig(kubeconfig, server.Listener.Addr().String(), "token", "x"))
		s := openStore(t, servers.KubernetesURL("x", kubeconfig))
		for range 2 {
			err := s.Watch(asStandby(t), func(store.Changes) {})
			if cause := servererr.CauseOf(err); (cause == servererr.Slow) != isSlow {
				t.Errorf("%d: got %v with the cause %q", status, err, cause)
			}
		}
		must(t, s.Close())
		if first, second := <-clients, <-clients; (first == second) != isSlow {
			t.Errorf("%d: the requests came from %s and %s", status, first, second)
		}
	}
}
