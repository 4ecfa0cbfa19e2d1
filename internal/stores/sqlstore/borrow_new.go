package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync/atomic"
)

// idleAttempts is how many idle connections database/sql tries before it dials.
const idleAttempts = 2

// BorrowNew is like [Borrow], but makes the pool open a connection, and leaves its idle connections alone. The
// result is still an old connection if the program keeps its pool full, or if the driver has a pool of its own.
//
// database/sql has no call that forces a dial. Taking all idle connections first is too slow for a lease,
// because pgx pings each of them. Closing them would make the program log in again, on a server that may be
// overloaded. But the pool does dial after idleAttempts attempts have failed with [driver.ErrBadConn], so
// BorrowNew makes those attempts fail. That number is not documented, so the tests of BorrowNew fail if a
// release of Go changes it.
func BorrowNew(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	if needsPlace(db) {
		idle, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		Discard(idle)
	}
	return borrowWith(ctx, db, func(ctx context.Context) (*sql.Conn, error) { return db.Conn(&skipIdle{Context: ctx}) })
}

// needsPlace reports whether db can dial only after it has closed an idle connection.
func needsPlace(db *sql.DB) bool {
	stats := db.Stats()
	return stats.Idle > 0 && stats.MaxOpenConnections > 0 && stats.OpenConnections >= stats.MaxOpenConnections
}

// skipIdle is a context that makes one call of [sql.DB.Conn] skip the idle connections. Conn checks its
// context before each attempt, and for the first idleAttempts checks, skipIdle pretends to have ended with
// driver.ErrBadConn. The driver is called only after those checks, so it sees the state of the real context.
type skipIdle struct {
	context.Context
	checks atomic.Int64
}

func (c *skipIdle) Done() <-chan struct{} {
	if c.checks.Load() >= idleAttempts {
		return c.Context.Done()
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

func (c *skipIdle) Err() error {
	if c.checks.Add(1) > idleAttempts {
		return c.Context.Err()
	}
	return driver.ErrBadConn
}
