// Package sqlstore has what packages postgres and mysql share: a cache of their table for polling,
// and a way to get a connection from the application's busy pool.
package sqlstore

import (
	"maps"

	"highlander/store"
)

// Row is a record with its checksum, which the server computes.
type Row struct {
	store.Record
	Checksum int64
}

// Table has the rows outside [store.SessionPrefix] at one moment. It does not change, as two
// watches may read at once.
//
// It lets a [store.Source] read only the rows that have changed, and still return all records. The
// source guesses which rows have changed, by their time or transaction. The guess may miss a row,
// and cannot show a deleted one. So the same statement also sums a checksum over all rows, and the
// source reads them all if the table does not add up to that.
type Table struct {
	Digest string // store.Snapshot.Digest of that moment
	Cursor string // from which the source finds the rows that were written later

	rows map[string]Row
	sum  int64
}

// NewTable returns a table of all rows.
func NewTable(digest, cursor string, rows []Row) *Table {
	return (&Table{rows: map[string]Row{}}).With(digest, cursor, rows)
}

// IsAt reports whether the table, which may be nil, is that of the snapshot with a digest.
func (t *Table) IsAt(digest string) bool { return t != nil && t.Digest == digest }

// With returns a later table, in which some rows are new or replaced.
func (t *Table) With(digest, cursor string, changed []Row) *Table {
	next := &Table{Digest: digest, Cursor: cursor, rows: maps.Clone(t.rows), sum: t.sum}
	for _, row := range changed {
		next.sum += row.Checksum - next.rows[row.Key].Checksum
		next.rows[row.Key] = row
	}
	return next
}

// Sum returns the sum of the checksums.
func (t *Table) Sum() int64 { return t.sum }

// Records returns the records in no particular order.
func (t *Table) Records() []store.Record {
	records := make([]store.Record, 0, len(t.rows))
	for _, row := range t.rows {
		records = append(records, row.Record)
	}
	return records
}
