package mysql

import (
	"log/slog"
	"sync/atomic"
	"time"

	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

// source implements store.Source. A record is a row.
type source struct {
	pool          *pool
	ownsDB        bool // Close closes the *sql.DB of the pool
	table         tableName
	withoutCreate bool
	ttl           time.Duration
	poll          time.Duration
	log           *slog.Logger

	history     history
	dialect     atomic.Pointer[dialect] // set by the first read of each watch
	adjustReads atomic.Bool             // a connection of the pool had settings that allow no plain read
	lastServer  atomic.Pointer[string]  // the Snapshot.Server of the last read
	lastScan    atomic.Pointer[tableScan]
	cache       sqlstore.Cache
}

var _ store.Source = (*source)(nil)

// Close implements store.Source.
func (s *source) Close() error {
	s.pool.close()
	if s.ownsDB {
		return s.pool.db.Close()
	}
	return nil
}
