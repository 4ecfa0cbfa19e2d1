package mysql

import (
	"database/sql"
	"log/slog"
	"time"

	"highlander/store"
)

// Source lets tests read one snapshot at a time.
type Source = source

var ScanPause = scanPause

func NewSource(db *sql.DB, table string) *Source {
	log := slog.New(slog.DiscardHandler)
	s := &source{table: tableName(table), ttl: store.DefaultTTL, log: log}
	s.pool = newPool(db, s, maxRefreshInterval)
	return s
}

func (s *source) Table() string { return s.table.String() }

// ScanNext decides whether a scan is due at the next read.
func (s *source) ScanNext(due bool) {
	at := time.Now()
	if !due {
		at = at.Add(time.Hour)
	}
	s.lastScan.Store(&tableScan{rows: s.lastScan.Load().rows, next: at})
}
