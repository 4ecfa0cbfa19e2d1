package mysql_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/store"
	"highlander/store/storetest"
)

// takeConns takes connections from a pool until the end of the test.
func takeConns(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range n {
		conn, err := db.Conn(ctx)
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
	}
}

func TestAConnectionIsReserved(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	watch(t, openStore(t, server.URL()+"?table="+table)).put("node/a", "first")
	db := openDB(t, server.DSN())
	db.SetMaxOpenConns(5)

	// No poll runs beside the write: if one were slow, the other would wait for a second connection.
	v := watch(t, poolStore(t, db, table, store.WithPollInterval(time.Minute), store.WithTTL(10*time.Minute)))

	ctx, cancel := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	defer requests.Wait()
	defer cancel()
	for range 10 {
		requests.Go(func() {
			if conn, err := db.Conn(ctx); err == nil {
				<-ctx.Done()
				_ = conn.Close()
			}
		})
	}
	eventually(t, "requests wait", func() bool { return db.Stats().WaitCount >= 6 })

	bounded, stop := context.WithTimeout(ctx, patience/4)
	defer stop()
	must(t, v.Swap(bounded, store.Record{Key: "node/b", Value: "x"}))
	v.await("node/b", "x")
}

// Time is counted in requests, which a busy machine slows down too.
func TestALostConnectionIsReplacedAheadOfOtherWaiters(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := "busy_" + table
	admin(t, server, "create user "+user, "grant all on app.* to "+user)
	db := openDB(t, user+"@tcp("+server.Addr+")/app")
	db.SetMaxOpenConns(5)
	s := poolStore(t, db, table)
	storetest.First(t, s)

	const waiting = 1000
	ctx, cancel := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	defer requests.Wait()
	defer cancel()
	served := make(chan struct{}, 100*waiting)
	for range waiting {
		requests.Go(func() {
			for ctx.Err() == nil {
				if _, err := db.ExecContext(ctx, "do sleep(0.2)"); err == nil {
					served <- struct{}{}
				}
			}
		})
	}
	eventually(t, "requests are served", func() bool { return len(served) > 0 })

	// A single waiter would expect to let 1,000 requests pass each time.
	const rounds = 5
	for range rounds {
		killConnections(t, server, user)
		eventually(t, "the store reads again", func() (read bool) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_ = s.Watch(ctx, func(store.Changes) { read = true; cancel() })
			if len(served) > waiting {
				t.Fatalf("%d requests have passed the store", len(served))
			}
			return read
		})
	}
	t.Logf("%d requests were served during %d reconnects", len(served), rounds)
}

func TestASmallPoolKeepsAllItsConnections(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2} {
		db := openDB(t, sharedServer(t).DSN())
		db.SetMaxOpenConns(size)
		watch(t, poolStore(t, db, newTable(), store.WithTTL(10*time.Minute))).put("node/a", "x")
		takeConns(t, db, size)
	}
}

func TestAProgramThatNeedsTheReservedConnectionGetsIt(t *testing.T) {
	t.Parallel()
	db := openDB(t, sharedServer(t).DSN())
	db.SetMaxOpenConns(3)
	var log logBuffer
	watch(t, poolStore(t, db, newTable(), store.WithTTL(time.Second), log.option())).put("node/a", "x")

	takeConns(t, db, 3)
	if !strings.Contains(log.String(), "no longer reserving") {
		t.Errorf("the log is:\n%s", &log)
	}
}

func TestTheReservedConnectionExpires(t *testing.T) {
	t.Parallel()
	db := openDB(t, sharedServer(t).DSN())
	db.SetConnMaxLifetime(100 * time.Millisecond)
	v := watch(t, poolStore(t, db, newTable(), store.WithTTL(time.Second)))
	eventually(t, "the pool closes a connection", func() bool { return db.Stats().MaxLifetimeClosed > 0 })
	v.put("node/a", "x")
}

func TestAConnectionThatTimedOutCausesNoError(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := "idle_" + table
	admin(t, server, "create user "+user, "grant all on app.* to "+user)
	s := poolStore(t, openDB(t, user+"@tcp("+server.Addr+")/app?wait_timeout=2"), table, store.WithPollInterval(time.Minute), store.WithTTL(10*time.Minute))
	v := watch(t, s)

	root := openDB(t, server.AdminDSN())
	eventually(t, "the server closes the idle connection", func() bool {
		return value[int](t, root, fmt.Sprintf("select count(*) from information_schema.processlist where user = '%s'", user)) == 0
	})
	v.put("node/a", "x")
}
