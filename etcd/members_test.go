package etcd_test

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.uber.org/zap"

	"highlander/etcd"
	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/rotation"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// front stands for a member that can hang as in a defragmentation: it accepts connections and
// answers pings, but no requests.
type front struct {
	addr   string
	hangs  atomic.Bool
	logins atomic.Int64
	trap   atomic.Pointer[atomic.Bool] // if it is true, the next write clears it and makes the front hang

	listener   net.Listener
	loginDelay atomic.Int64 // a time.Duration
}

// startFront starts a front that passes each request on to a real member, after a delay.
func startFront(t *testing.T, member string, delay time.Duration) *front {
	t.Helper()
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: &h2c}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: member})
	proxy.Transport, proxy.FlushInterval, proxy.ErrorLog = transport, -1, log.New(io.Discard, "", 0)

	f := &front{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch trap := f.trap.Load(); {
		case strings.HasSuffix(r.URL.Path, "/Txn") && trap != nil && trap.Swap(false):
			f.hangs.Store(true)
		case strings.HasSuffix(r.URL.Path, "/Authenticate"):
			f.logins.Add(1)
			time.Sleep(time.Duration(f.loginDelay.Load()))
		}
		wait := delay
		if f.hangs.Load() {
			wait = time.Hour
		}
		select {
		case <-time.After(wait):
			proxy.ServeHTTP(w, r)
		case <-r.Context().Done():
		}
	}))
	server.Config.Protocols = &h2c
	server.Start()
	t.Cleanup(server.Close)
	f.listener, f.addr = server.Listener, server.Listener.Addr().String()
	return f
}

func newClient(t *testing.T, endpoints ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// The member in use hangs at a write. The Watch leaves it, and the write is repeated on the other.
func TestAMemberThatHangsIsLeft(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	for name, open := range map[string]func(t *testing.T, endpoints ...string) store.Store{
		"open": func(t *testing.T, endpoints ...string) store.Store {
			return openStore(t, "etcd://"+strings.Join(endpoints, ",")+"/open")
		},
		"new": func(t *testing.T, endpoints ...string) store.Store {
			c, err := etcd.New(newClient(t, endpoints...), "/new")
			must(t, err)
			return c.Store()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startFront(t, server.Endpoints()[0], 0), startFront(t, server.Endpoints()[0], 0)
			s := open(t, a.addr, b.addr)
			defer func() { must(t, s.Close()) }()
			w := storetest.Watch(t, s)

			var trap atomic.Bool
			trap.Store(true)
			a.trap.Store(&trap)
			b.trap.Store(&trap)
			written := make(chan error, 1)
			go func() { written <- s.Swap(t.Context(), store.Record{Key: "during", Value: "1"}) }()
			awaitKey(w, "during")
			must(t, <-written)
			if a.hangs.Load() == b.hangs.Load() {
				t.Error("exactly one member was to hang")
			}
		})
	}
}

func TestAWatchEndsWhenNoMemberAnswers(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	only := startFront(t, startServer(t, 1).Endpoints()[0], 0)
	s := openStore(t, "etcd://"+only.addr)
	defer func() { must(t, s.Close()) }()
	w := storetest.Watch(t, s)
	only.hangs.Store(true)
	w.AwaitEnd()
}

// Each request takes longer than a probe may, and still the node connects and logs in once.
func TestSlowMembersAreUsed(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	user := addUser(t, server, "/highlander/")
	const slow = 1200 * time.Millisecond
	a, b := startFront(t, server.Endpoints()[0], slow), startFront(t, server.Endpoints()[0], slow)
	s := openStore(t, "etcd://"+a.addr+","+b.addr+"?"+user)
	defer func() { must(t, s.Close()) }()

	// A busy machine may cost a connection, and with it the Watch and its login.
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var watches int64
	for reported := false; !reported; watches++ {
		err := s.Watch(ctx, func(store.Changes) {
			reported = true
			cancel()
		})
		if !reported && ctx.Err() != nil {
			t.Fatalf("no Watch has reported the records: %v", err)
		}
	}
	if n := a.logins.Load() + b.logins.Load(); n > watches {
		t.Errorf("%d logins for %d calls of Watch", n, watches)
	}
}

func TestAServerThatHasMovedIsReached(t *testing.T) {
	t.Parallel()
	netproxy.TestMove(t, startServer(t, 1).Endpoints()[0], func(addr string) store.Store { return openStore(t, "etcd://"+addr) })
}

func TestTheNamespaceOfAClientIsKept(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	client := newClient(t, server.Endpoints()...)
	plain := client.KV
	client.KV, client.Watcher = namespace.NewKV(client.KV, "/team"), namespace.NewWatcher(client.Watcher, "/team")
	c, err := etcd.New(client, "/app", store.WithLogger(suite.Logger()))
	must(t, err)
	acquire(t, c, "id")
	must(t, c.Close())
	stored, err := plain.Get(t.Context(), "/team/app/id/id")
	must(t, err)
	if stored.Count != 1 {
		t.Error("the record of the id is not in the namespace")
	}
}

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	t.Parallel()
	rotation.Test(t, "", func(addr string, files smallfile.TLS) store.Store {
		return openStore(t, "etcd://"+addr+"?"+rotation.Params(files))
	})
}
