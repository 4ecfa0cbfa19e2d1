package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/stores/sqlstore"
)

// server is a connector whose logins take a while.
type server struct {
	driver.Connector
	loginTime, pingTime time.Duration
}

func (s server) Connect(context.Context) (driver.Conn, error) {
	time.Sleep(s.loginTime)
	return conn{pingTime: s.pingTime}, nil
}

type conn struct {
	driver.Conn
	pingTime time.Duration
}

func (c conn) ResetSession(context.Context) error {
	time.Sleep(c.pingTime)
	return nil
}

func (conn) Close() error { return nil }

func openPool(t *testing.T, s server, size int) *sql.DB {
	db := sql.OpenDB(s)
	db.SetMaxOpenConns(size)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func borrow(t *testing.T, db *sql.DB) *sql.Conn {
	t.Helper()
	borrowed, err := sqlstore.Borrow(t.Context(), db)
	if err != nil {
		t.Fatal(err)
	}
	return borrowed
}

func TestBorrowNewLogsInAndLeavesTheIdleConnections(t *testing.T) {
	for size, wantIdle := range map[int]int{0: 2, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			db := openPool(t, server{loginTime: time.Second}, size)
			for _, idle := range []*sql.Conn{borrow(t, db), borrow(t, db)} {
				sqlstore.GiveBack(idle)
			}

			start := time.Now()
			time.AfterFunc(time.Millisecond, func() {
				if idle := db.Stats().Idle; idle != wantIdle {
					t.Errorf("size %d: the program has %d connections during the login, want %d", size, idle, wantIdle)
				}
			})
			fresh, err := sqlstore.BorrowNew(t.Context(), db)
			if err != nil || time.Since(start) != time.Second {
				t.Errorf("size %d: BorrowNew returns %v after %v, want a login", size, err, time.Since(start))
			}
			sqlstore.GiveBack(fresh)
		})
	}
}

// A holder has no time for a ping of each idle connection.
func TestBorrowNewTouchesNoIdleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openPool(t, server{pingTime: time.Second}, 100)
		db.SetMaxIdleConns(100)
		idle := make([]*sql.Conn, 60)
		for i := range idle {
			idle[i] = borrow(t, db)
		}
		for _, conn := range idle {
			sqlstore.GiveBack(conn)
		}

		start := time.Now()
		fresh, err := sqlstore.BorrowNew(t.Context(), db)
		if left := db.Stats().Idle; err != nil || left != len(idle) || time.Since(start) > 0 {
			t.Errorf("BorrowNew returns %v after %v, and leaves %d of %d idle connections", err, time.Since(start), left, len(idle))
		}
		sqlstore.GiveBack(fresh)
	})
}

// The pool serves 25 of 1,000 requests a second, so a single waiter would expect to wait for 40 s.
func TestBorrowIsServedAheadOfABusyProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openPool(t, server{}, 5)
		ctx, cancel := context.WithCancel(t.Context())
		var requests sync.WaitGroup
		for range 1000 {
			requests.Go(func() {
				for conn, err := db.Conn(ctx); err == nil; conn, err = db.Conn(ctx) {
					time.Sleep(200 * time.Millisecond)
					_ = conn.Close()
				}
			})
		}
		synctest.Wait()

		const rounds = 20
		start := time.Now()
		for range rounds {
			_ = borrow(t, db).Close()
		}
		if mean := time.Since(start) / rounds; mean > 2*time.Second {
			t.Errorf("Borrow takes %v on average", mean)
		}

		cancel()
		requests.Wait()
		if n := db.Stats().InUse; n > 0 {
			t.Errorf("%d connections were not returned", n)
		}
	})
}

func TestBorrowAddsNoWaitersWhileItLogsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openPool(t, server{loginTime: time.Minute}, 1)
		_ = borrow(t, db).Close()
		if n := db.Stats().WaitCount; n > 0 {
			t.Errorf("%d calls have waited for the pool", n)
		}
	})
}

func TestBorrowEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openPool(t, server{}, 1)
		only := borrow(t, db)
		defer func() { _ = only.Close() }()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := sqlstore.Borrow(ctx, db); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Borrow returns %v", err)
		}
	})
}
