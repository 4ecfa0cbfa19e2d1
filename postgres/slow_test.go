package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/slowserver"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// Writes commit one after the other, so this server takes ten a second, and fewer on a busy
// machine. Package leasing tests the same in virtual time.
func TestHoldersKeepTheirLeasesWhenCommitsAreSlow(t *testing.T) {
	t.Parallel()
	suite.NeedSoak(t)
	server := startServer(t)
	adminExec(t, server, "set role app;"+postgres.Schema(""))

	leases := make([]highlander.Lease, 22)
	var started errgroup.Group
	for i := range leases {
		node := openCluster(t, server.URL())
		started.Go(func() (err error) {
			leases[i], err = node.Acquire(t.Context(), fmt.Sprint("id-", i), highlander.AcquireOptions{StopWithin: highlander.DefaultShutdown})
			return err
		})
	}
	must(t, started.Wait())

	adminExec(t, server, `create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(0.1); return null; end';
		create constraint trigger slow after update on highlander.records initially deferred for each row execute function slow()`)
	defer adminExec(t, server, "drop function slow cascade")
	time.Sleep(store.DefaultTTL)

	// A queue of repeated writes would also take their spare connections.
	eventually(t, "fewer than half of the holders wait", func() bool {
		return admin[int](t, server, "select count(*) from pg_stat_activity where wait_event = 'advisory' and query like '%records%'") < len(leases)/2
	})
	for _, lease := range leases {
		if lease.Err() != nil {
			t.Errorf("a lease has ended: %v", lease.Err())
		}
	}
}

// A repeated write must not cost a second commit, nor keep the connection of the watch in the queue.
func TestOutdatedWriteCostsNoCommit(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	url, table := inSchema(server.URL(), schema)+"&ttl=10m", pgx.Identifier{schema}.Sanitize()+".records"
	a, b := openStore(t, url), openStore(t, url)
	must(t, a.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	record := storetest.First(t, a).Records[0]
	record.Value = "2"

	ahead, err := pgx.Connect(t.Context(), server.AdminURL())
	must(t, err)
	defer func() { _ = ahead.Close(context.Background()) }()
	call := func(function string) {
		_, err := ahead.Exec(t.Context(), "select "+function+"(hashtextextended($1, 0))", schema+".records")
		must(t, err)
	}

	call("pg_advisory_lock")
	var both errgroup.Group
	both.Go(func() error { return a.Swap(t.Context(), record) })
	both.Go(func() error { return b.Swap(t.Context(), record) })
	eventually(t, "both wait", func() bool {
		return admin[int](t, server, "select count(*) from pg_stat_activity where $1 = any(pg_blocking_pids(pid))", int(ahead.PgConn().PID())) == 2
	})
	call("pg_advisory_unlock")
	must(t, both.Wait())
	if xmax := admin[string](t, server, "select xmax::text from "+table); xmax != "0" {
		t.Errorf("transaction %s has locked the row without changing it", xmax)
	}

	call("pg_advisory_lock")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, a.Swap(ctx, record))
}

func TestHoldersCommitFirstAndRestingNodesLast(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	adminExec(t, server, "set role app;"+postgres.Schema(schema))
	ahead, err := pgx.Connect(t.Context(), server.AdminURL())
	must(t, err)
	_, err = ahead.Exec(t.Context(), "select pg_advisory_lock(hashtextextended($1, 0))", schema+".records")
	must(t, err)

	var writes errgroup.Group
	for i, role := range []hooks.Role{hooks.Resting, hooks.Resting, hooks.Standby, hooks.Holding} {
		s := openStore(t, inSchema(server.URL(), schema)+"&ttl=10m&poll=1s&application_name=queued")
		ctx := hooks.WithRole(t.Context(), func() hooks.Role { return role })
		writes.Go(func() error { return s.Swap(ctx, store.Record{Key: fmt.Sprint("id/", i), Value: fmt.Sprint(i)}) })
		eventually(t, "the write waits", func() bool {
			return admin[int](t, server, "select count(*) from pg_stat_activity where wait_event = 'advisory' and application_name like 'queued %'") == i+1
		})
	}
	must(t, ahead.Close(t.Context()))
	must(t, writes.Wait())
	if order := admin[string](t, server, "select string_agg(value, '' order by age(xmin) desc) from "+pgx.Identifier{schema, "records"}.Sanitize()); order != "0321" {
		t.Errorf("the order of the writes is %s, want 0321", order)
	}
}

func TestWritesOfANodeDoNotQueueUpWhileItsWatchReconnects(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(hooks.WithRole(t.Context(), func() hooks.Role { return hooks.Standby }), patience)
	defer cancel()
	wantLine(t, openStore(t, "postgres://app@"+silentHost(t)+"/app").Swap(ctx, store.Record{Key: "id/a", Value: "1"}), "wait for a connection")
}

func TestDistantServer(t *testing.T) {
	t.Parallel()
	suite.NeedSoak(t)
	server, schema := sharedServer(t), newSchema()
	adminExec(t, server, "set role app;"+postgres.Schema(schema))
	proxy, err := netproxy.New(server.Addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	url := inSchema(strings.Replace(server.URL(), server.Addr, proxy.Addr(), 1), schema)
	slowserver.Server{Proxy: proxy, Open: func(opts ...store.Option) (*store.Cluster, error) {
		return postgres.Open(url, append(opts, store.WithoutProof())...)
	}}.TestDistant(t, 2)
}
