package postgres_test

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lib/pq"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/netproxy"
	"highlander/store"
	"highlander/store/storetest"
)

func TestStoreOnADB(t *testing.T) {
	t.Parallel()
	url := startPooler(t, startServer(t)).URL()
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) {
			db, schema := openDB(t, driver, url), newSchema()
			storetest.TestStore(t, func(t *testing.T) store.Store { return newDBCluster(t, db, schema).Store() })
		})
	}
}

func TestClusterDoesNotWaitForTheProgramsQueries(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	for _, driver := range drivers {
		db := openDB(t, driver, server.URL())
		db.SetMaxOpenConns(2)
		node := newDBCluster(t, db, newSchema())
		acquire(t, node, "first")

		busy, err := db.Conn(t.Context())
		must(t, err)
		acquire(t, node, "second")
		must(t, busy.Close())

		must(t, node.Close())
		eventually(t, "the connection is given back", func() bool { return db.Stats().InUse == 0 })
		must(t, db.PingContext(t.Context()))
	}
}

// lib/pq itself does not return while the server is silent.
func TestSilentServerDoesNotBlockADBStore(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	for _, driver := range drivers {
		proxy, err := netproxy.New(server.Addr)
		must(t, err)
		s := newDBCluster(t, openDB(t, driver, strings.Replace(server.URL(), server.Addr, proxy.Addr(), 1)), newSchema()).Store()
		t.Cleanup(proxy.Close)
		w := storetest.Watch(t, s)

		proxy.CutReceive()
		for range 2 { // on the open connection or while waiting for it, then on a new one
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if err := s.Swap(ctx, store.Record{Key: "id/a", Value: "1"}); err == nil {
				t.Errorf("%s: a write succeeds without an answer", driver)
			}
			cancel()
			w.Stop()
		}
	}
}

// database/sql gives a free connection to a random waiter. The test counts how many requests of the
// program are served before the cluster is, which does not depend on the speed of the machine.
func TestClusterGetsAConnectionOfABusyPool(t *testing.T) {
	t.Parallel()
	const requests = 500
	server := startServer(t)
	for _, driver := range drivers {
		name := newSchema()
		db := openDB(t, driver, server.URL()+"&application_name="+name)
		db.SetMaxOpenConns(5)

		ctx, cancel := context.WithCancel(t.Context())
		var program sync.WaitGroup
		var served atomic.Int64
		for range requests {
			program.Go(func() {
				for ctx.Err() == nil {
					if conn, err := db.Conn(ctx); err == nil {
						time.Sleep(200 * time.Millisecond)
						served.Add(1)
						_ = conn.Close()
					}
				}
			})
		}
		eventually(t, "the pool is busy", func() bool { return db.Stats().WaitCount >= requests })

		s := newDBCluster(t, db, newSchema()).Store()
		const rounds = 3
		before := served.Load()
		for range rounds {
			eventually(t, "a write succeeds", func() bool { return s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}) == nil })
			count(t, server, "select count(pg_terminate_backend(pid, 10000)) from pg_stat_activity where application_name = $1 and query like '%records%'", name)
		}
		if n := (served.Load() - before) / rounds; n > requests/5 {
			t.Errorf("%s: on average, %d requests were served before the cluster", driver, n)
		}
		cancel()
		program.Wait()
	}
}

// With lib/pq, only a connector lets a connection attempt be cancelled.
func TestStoreOnAConnectorFollowsANameThatMoves(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	e := endpoint.New(t, server.Addr)
	connector, err := pq.NewConnector(strings.Replace(server.URL(), server.Addr, e.Addr, 1))
	must(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { _ = db.Close() })
	endpoint.TestFailOver(t, e, endpoint.Silences["hangs"], newDBCluster(t, db, newSchema()).Store())
}
