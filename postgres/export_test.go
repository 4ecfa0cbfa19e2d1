package postgres

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander/internal/connect/redial"
	"highlander/store"
)

// LifeConnection returns the connection whose end shows the death of a process.
func LifeConnection(s store.Store) *pgx.Conn {
	if life := s.(*postgresStore).life.Load(); life != nil {
		return life.Conn
	}
	return nil
}

// CountPolledBytes returns the size of the largest result that a polling store has read. Call it
// while the store is idle.
func CountPolledBytes(s store.Store) *atomic.Int64 {
	largest := new(atomic.Int64)
	observeQueries(s, func(_ string, result []byte) {
		if size := int64(len(result)); size > largest.Load() {
			largest.Store(size)
		}
	})
	return largest
}

// CountingReader returns the Read of an idle store's source. That also returns the size of each
// query together with its result.
func CountingReader(s store.Store) func(ctx context.Context, digest string) (store.Snapshot, []int, error) {
	var sizes []int
	source := observeQueries(s, func(sql string, result []byte) { sizes = append(sizes, len(sql)+len(result)) })
	return func(ctx context.Context, digest string) (store.Snapshot, []int, error) {
		sizes = nil
		snapshot, err := source.Read(ctx, digest)
		return snapshot, sizes, err
	}
}

func observeQueries(s store.Store, observe func(sql string, result []byte)) *source {
	source := s.(*postgresStore).polling.source
	source.main.closeIdle()
	source.conns.spare.closeIdle()
	source.conns.primary.Close()
	source.conns.primary = redial.NewPrimary(func(ctx context.Context, opts redial.LoginOptions) (conn, error) {
		c, err := s.(*postgresStore).connector.connect(ctx, opts)
		return observedConn{c, observe}, err
	}, conn.close)
	return source
}

type observedConn struct {
	conn
	observe func(sql string, result []byte)
}

func (c observedConn) query(ctx context.Context, sql string) ([]byte, error) {
	result, err := c.conn.query(ctx, sql)
	c.observe(sql, result)
	return result, err
}

// SetRecreateDelay changes how long a store that has not been used yet waits for a missing table.
func SetRecreateDelay(s store.Store, d time.Duration) {
	s.(*postgresStore).table.restore.recreateDelay = d
}

// CloseKept closes the connections that a store has kept after the end of its watch.
func CloseKept(s store.Store) { s.(*postgresStore).conns.primary.SlowConns.Close() }
