package postgres_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander/internal/base/retry"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// In CI, TestFailOvers of package compat covers this with whole nodes.
func TestStoreFollowsANameThatMoves(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	server := sharedServer(t)
	pooler := startPooler(t, server)
	fromURL := func(params string) func(*testing.T, string) store.Store {
		return func(t *testing.T, url string) store.Store {
			return openStore(t, inSchema(url, newSchema())+params, store.WithTTL(endpoint.TTL))
		}
	}
	fromPgx := func(t *testing.T, url string) store.Store {
		return newDBCluster(t, openDB(t, url), newSchema()).Store()
	}

	for _, test := range []struct {
		client, silence, addr string
		open                  func(t *testing.T, url string) store.Store
	}{
		{"listening", "vanishes", server.Addr, fromURL("")},
		{"listening", "hangs", server.Addr, fromURL("")},
		{"pooled", "vanishes", pooler.Addr, fromURL("")},
		{"polling", "hangs", server.Addr, fromURL("&poll=10ms")},
		{"pgx", "vanishes", server.Addr, fromPgx},
	} {
		t.Run(test.client+"/the old address "+test.silence, func(t *testing.T) {
			t.Parallel()
			e := endpoint.New(t, test.addr)
			endpoint.TestFailOver(t, e, endpoint.Silences[test.silence], test.open(t, strings.Replace(server.URL(), server.Addr, e.Addr, 1)))
		})
	}
}

// storeOfPool returns the store of a pool whose settings change has changed.
func storeOfPool(t *testing.T, url string, change func(*pgxpool.Config)) store.Store {
	t.Helper()
	settings, err := pgxpool.ParseConfig(url)
	must(t, err)
	change(settings)
	pool, err := pgxpool.NewWithConfig(t.Context(), settings)
	must(t, err)
	defer pool.Close()
	node, err := postgres.New(pool, newSchema(), store.WithTTL(endpoint.TTL), store.WithLogger(suite.Logger()))
	must(t, err)
	t.Cleanup(func() { _ = node.Close() })
	return node.Store()
}

// silentHost returns an address that accepts connections, and never answers.
func silentHost(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// Each login cancels the current watch, as a node replaces one that is silent for too long.
func TestSlowLoginSucceedsWithSeveralHosts(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	var cancelWatch atomic.Pointer[context.CancelFunc]
	s := storeOfPool(t, strings.Replace(server.URL(), server.Addr, server.Addr+","+silentHost(t), 1), func(c *pgxpool.Config) {
		c.ConnConfig.AfterNetConnect = func(ctx context.Context, _ *pgconn.Config, conn net.Conn) (net.Conn, error) {
			(*cancelWatch.Load())()
			retry.Sleep(ctx, 2100*time.Millisecond)
			return conn, ctx.Err()
		}
	})
	eventually(t, "a watch reports", func() (reported bool) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		cancelWatch.Store(&cancel)
		_ = s.Watch(ctx, func(store.Changes) { // it ends with ctx
			reported = true
			cancel()
		})
		return reported
	})
}

func TestStandbyIsTriedAgainWhileTheOtherHostIsSilent(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	var logins atomic.Int32
	storetest.First(t, storeOfPool(t, strings.Replace(server.URL(), server.Addr, server.Addr+","+silentHost(t), 1), func(c *pgxpool.Config) {
		c.ConnConfig.ValidateConnect = func(context.Context, *pgconn.PgConn) error {
			if logins.Add(1) == 1 {
				return pgconn.ErrStandbyConnection
			}
			return nil
		}
	}))
}

// A pooler accepts the login, and sends the first statement to a server that is gone.
func TestLoginWhoseFirstStatementHangsIsOvertaken(t *testing.T) {
	t.Parallel()
	var logins atomic.Int32
	storetest.First(t, storeOfPool(t, sharedServer(t).URL(), func(c *pgxpool.Config) {
		c.AfterConnect = func(ctx context.Context, _ *pgx.Conn) error {
			if logins.Add(1) == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		}
	}))
}

func TestSilentAddressOfANameDoesNotHideTheOther(t *testing.T) {
	t.Parallel()
	server, silent := sharedServer(t), "silent:5432"
	var triedOther atomic.Bool
	storetest.First(t, storeOfPool(t, server.URL(), func(c *pgxpool.Config) {
		c.ConnConfig.LookupFunc = func(context.Context, string) ([]string, error) { return []string{silent, server.Addr}, nil }
		dial := c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != silent {
				triedOther.Store(true)
				return dial(ctx, network, addr)
			}
			if <-ctx.Done(); errors.Is(ctx.Err(), context.DeadlineExceeded) && !triedOther.Load() {
				t.Error("the other address was not tried before the dial timed out")
			}
			return nil, ctx.Err()
		}
	}))
}

func TestAProxyWithoutAServerIsNoRefusal(t *testing.T) {
	t.Parallel()
	netproxy.TestNoServer(t, func(addr string) store.Store { return openStore(t, "postgres://app@"+addr+"/app?sslmode=disable") })
}
