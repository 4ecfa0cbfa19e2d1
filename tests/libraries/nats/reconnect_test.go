//go:build unix

package nats_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	client "github.com/nats-io/nats.go"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/rotation"
	"highlander/internal/test/servers"
	"highlander/nats"
	"highlander/store"
	"highlander/store/storetest"
)

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	t.Parallel()
	rotation.Test(t, `INFO {"tls_required":true}`+"\r\n", func(addr string, files smallfile.TLS) store.Store {
		return openStore(t, "tls://"+addr+"?"+rotation.Params(files))
	})
}

func TestPasswordFileIsReadForEachConnection(t *testing.T) {
	t.Parallel()
	for user, config := range map[string]string{
		"app@": "authorization { user: app, password: secret }",
		"":     "authorization { token: secret }",
	} {
		addr := startConfigured(t, servers.FreeAddr(), withJetStream, config).addr
		file := filepath.Join(t.TempDir(), "password")
		must(t, os.WriteFile(file, []byte("old"), 0o600))
		s := openStore(t, "nats://"+user+servers.FreeAddr()+","+addr+"?password-file="+file)
		if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); err == nil {
			t.Errorf("%s: a wrong password was accepted", config)
		}
		must(t, os.WriteFile(file, []byte("secret\n"), 0o600))
		must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
		must(t, s.Close())
	}
}

func TestBadPasswordFilesAreRefused(t *testing.T) {
	for url, want := range map[string]string{
		"nats://app:secret@a?password-file=f": "both a password and password-file are given; one is allowed",
		"nats://app@a?password-file=/no/file": "password-file: open /no/file: no such file or directory",
	} {
		if _, err := nats.Open(url); err == nil || err.Error() != want {
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}

func TestAServerThatHasMovedIsReached(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream).addr
	netproxy.TestMove(t, addr, func(addr string) store.Store { return openStore(t, "nats://"+addr) })
}

// The first server answers pings, and its JetStream does not answer at all.
func TestACancelledWatchLeavesAServerThatHangs(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream, `accounts { a { jetstream: enabled, users: [{user: app, password: secret}],
		mappings: {"$JS.API.CONSUMER.CREATE.KV_leases.>": "ignored.>"} } }`).addr
	admin := connect(t, "app:secret@"+addr).Conn()
	requests := make(chan *client.Msg, 100)
	_, err := admin.ChanSubscribe("ignored.>", requests)
	must(t, err)
	must(t, admin.FlushTimeout(patience))

	s := openStore(t, url(addr, "leases"))
	defer func() { must(t, s.Close()) }()

	// watchUntil runs one Watch, and cancels it when the connection of a request satisfies done.
	watchUntil := func(done func(connection string) bool) bool {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		var watching sync.WaitGroup
		defer watching.Wait()
		defer cancel()
		watching.Go(func() {
			defer cancel()
			_ = s.Watch(ctx, func(store.Changes) {}) // it can only fail
		})
		for {
			select {
			case m := <-requests:
				if done(m.Reply[:len("_INBOX.")+22]) { // this part of an inbox belongs to the connection
					return true
				}
			case <-ctx.Done():
				return false
			}
		}
	}

	// The second request shows that the first was unanswered for requestInterval.
	var first []string
	watchUntil(func(connection string) bool {
		first = append(first, connection)
		return len(first) == 2
	})
	if !watchUntil(func(connection string) bool { return !slices.Contains(first, connection) }) {
		t.Error("the second Watch has not used a new connection")
	}
}

// The default of package nats allows 2 s.
func TestASlowLoginSucceeds(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream).addr
	s := openStore(t, "nats://"+slowGreeter(t, addr)+","+slowGreeter(t, addr))
	defer func() { must(t, s.Close()) }()
	storetest.First(t, s)
}

// slowGreeter returns the address of a proxy that delays each connection.
func slowGreeter(t *testing.T, upstream string) string {
	t.Helper()
	listener, err := net.Listen("tcp", servers.FreeAddr())
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		select {
		case <-time.After(2500 * time.Millisecond):
		case <-t.Context().Done():
			return
		}
		server, err := net.Dial("tcp", upstream)
		if err != nil {
			return
		}
		running.Go(func() {
			_, _ = io.Copy(server, conn)
			_ = server.Close()
		})
		_, _ = io.Copy(conn, server)
	}
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { serve(conn) })
		}
	})
	return listener.Addr().String()
}
