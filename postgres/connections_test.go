package postgres_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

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
