package postgres_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

func TestThirtyReplicasUseFewConnections(t *testing.T) {
	t.Parallel()
	const replicas = 30
	server := startServer(t)
	for mode, limit := range map[string]int{"": 65, "&poll=250ms": 35} {
		t.Run("ttl=10m"+mode, func(t *testing.T) {
			name := strings.ReplaceAll(newSchema(), " ", "")
			url := inSchema(server.URL(), name) + "&ttl=10m&application_name=" + name + mode
			holder := openCluster(t, url)
			acquire(t, holder, "id")

			ctx, cancel := context.WithCancel(t.Context())
			var standbys sync.WaitGroup
			defer standbys.Wait()
			defer cancel()
			for range replicas - 1 {
				node := openCluster(t, url)
				standbys.Go(func() { _, _ = node.Acquire(ctx, "id", highlander.AcquireOptions{}) })
			}
			eventually(t, "all replicas wait", func() bool {
				members, _ := holder.Members(ctx)
				h, _ := holder.Lookup(ctx, "id")
				return len(members) == replicas && h.Next != ""
			})

			// Several samples in a row, as the connections that wait for a death are opened last.
			samples := 0
			eventually(t, "the connections are within the limit", func() bool {
				n := admin[int](t, server, "select count(*) from pg_stat_activity where usename = 'app'")
				if samples++; n > limit {
					samples = 0
				}
				if samples == 20 {
					t.Logf("%d connections", n)
				}
				return samples == 20
			})
		})
	}
}

// A renewal must not wait for a write that hangs on the node's connection.
func TestWriteDoesNotWaitForOneThatHangs(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, mode := range bothModes {
		schema := newSchema()
		adminExec(t, server, "set role app;"+postgres.Schema(schema))
		var traffic traffic
		s := traffic.open(t, server.URL(), schema, mode != "")
		storetest.Watch(t, s)

		traffic.stallWritesOf("hangs")
		ctx, cancel := context.WithCancel(t.Context())
		hung := make(chan error, 1)
		go func() { hung <- s.Swap(ctx, store.Record{Key: "id/a", Value: "hangs"}) }()
		eventually(t, "the write hangs", traffic.stalled.Load)

		soon, stop := context.WithTimeout(t.Context(), patience)
		must(t, s.Swap(soon, store.Record{Key: "node/a", Value: "renewal"}))
		stop()
		cancel()
		if err := <-hung; err == nil {
			t.Error("a write succeeds that was never sent")
		}
	}
}

func TestIdlePollingDoesNotGrowWithTheIDs(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	bytesPerPoll := func(ids int) int64 {
		schema := newSchema()
		adminExec(t, server, "set role app;"+postgres.Schema(schema))
		admin[int](t, server, "with added as (insert into "+pgx.Identifier{schema}.Sanitize()+".records select 'id/' || n, 'held' from generate_series(1, $1::int) n) select 1", ids)
		var traffic traffic
		w := storetest.Watch(t, traffic.open(t, server.URL(), schema, true))
		defer w.Stop()

		queries, received := traffic.writes.Load(), traffic.received.Load()
		eventually(t, "it has polled", func() bool { return traffic.writes.Load() >= queries+20 })
		return (traffic.received.Load() - received) / (traffic.writes.Load() - queries)
	}
	few, many := bytesPerPoll(10), bytesPerPoll(10000)
	t.Logf("a poll receives %d bytes with 10 ids, and %d with 10,000", few, many)
	if many > 2*few {
		t.Error("an idle poll grows with the ids")
	}
}

// An overloaded pooler would never recover if each retry abandoned one login and began another.
func TestSlowLoginIsNotAbandoned(t *testing.T) {
	t.Parallel()
	settings, err := pgxpool.ParseConfig(sharedServer(t).URL())
	must(t, err)
	var logins atomic.Int32
	proceed := make(chan struct{})
	settings.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error {
		logins.Add(1)
		select {
		case <-proceed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), settings)
	must(t, err)
	defer pool.Close()
	node, err := postgres.New(pool, newSchema(), store.WithLogger(suite.Logger()), store.WithTTL(10*time.Minute), store.WithPollInterval(time.Second))
	must(t, err)
	defer func() { _ = node.Close() }()

	record := store.Record{Key: "id/a", Value: "1"}
	for range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		_ = node.Store().Swap(ctx, record) // it times out
		cancel()
	}
	if n := logins.Load(); n > 2 {
		t.Errorf("%d logins, want at most those of the main and the spare connection", n)
	}
	close(proceed)
	must(t, node.Store().Swap(t.Context(), record))
}

// traffic counts what a store sends and receives, and can lose a statement.
type traffic struct {
	writes, received atomic.Int64
	stall            atomic.Value // string
	stalled          atomic.Bool
}

func (tr *traffic) stallWritesOf(text string) { tr.stall.Store(text) }

func (tr *traffic) open(t *testing.T, url, schema string, polls bool) store.Store {
	t.Helper()
	settings, err := pgxpool.ParseConfig(url)
	must(t, err)
	dial := settings.ConnConfig.DialFunc
	settings.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countingConn{conn, tr}, nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), settings)
	must(t, err)
	defer pool.Close()

	opts := []store.Option{store.WithLogger(suite.Logger()), store.WithTTL(10 * time.Minute)}
	if polls {
		opts = append(opts, store.WithPollInterval(10*time.Millisecond))
	}
	node, err := postgres.New(pool, schema, opts...)
	must(t, err)
	t.Cleanup(func() { _ = node.Close() })
	return node.Store()
}

type countingConn struct {
	net.Conn
	traffic *traffic
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.traffic.received.Add(int64(n))
	return n, err
}

func (c countingConn) Write(p []byte) (int, error) {
	if text, ok := c.traffic.stall.Load().(string); ok && strings.Contains(string(p), text) {
		c.traffic.stalled.Store(true)
		return len(p), nil
	}
	c.traffic.writes.Add(1)
	return c.Conn.Write(p)
}
