package sqlstore

import (
	"context"
	"database/sql"
	"time"
)

const (
	// waitersInterval is how often Borrow doubles its waiters, up to maxWaiters.
	waitersInterval = 50 * time.Millisecond
	maxWaiters      = 256
)

// Borrow is [sql.DB.Conn], but does not wait long for a busy pool. database/sql passes a freed
// connection to a random waiter, so one among hundreds could wait for longer than a lease lasts.
// While the pool is full, Borrow therefore adds waiters, and keeps the first connection.
func Borrow(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ticker := time.NewTicker(waitersInterval)
	defer ticker.Stop()

	results := make(chan borrowed)
	wait := func() {
		conn, err := db.Conn(ctx)
		results <- borrowed{conn, err}
	}
	waitCount, waiters := db.Stats().WaitCount, 1
	go wait()

	for {
		select {
		case first := <-results:
			cancel()
			for range waiters - 1 {
				giveBack((<-results).conn)
			}
			return first.conn, first.err
		case <-ticker.C:
			// If nobody has begun to wait, the first call is logging in.
			if waiters < maxWaiters && IsFull(db) && db.Stats().WaitCount > waitCount {
				for range waiters {
					go wait()
				}
				waiters *= 2
			}
		}
	}
}

type borrowed struct {
	conn *sql.Conn
	err  error
}

// giveBack returns a connection, which may be nil, to its pool.
func giveBack(conn *sql.Conn) {
	if conn != nil {
		_ = conn.Close() // it fails only if it was closed before
	}
}

// IsFull reports whether all connections that db may open are in use.
func IsFull(db *sql.DB) bool {
	stats := db.Stats()
	return stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections
}
