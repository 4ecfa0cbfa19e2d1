package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"highlander/internal/stores/sqlstore"
)

// read is table.read, but transfers only the rows that have changed if the cache has the others.
func (s *source) read(ctx context.Context, c conn, digest string) (snapshot, error) {
	if cached := s.cache.Load(); cached.IsAt(digest) {
		read, complete, err := s.readChanges(ctx, c, cached)
		if complete || err != nil && !isMissing(err) {
			return read, err
		}
	}

	read, err := s.table.read(ctx, c, digest)
	if err == nil && read.transactions != "" {
		s.cache.Store(sqlstore.NewTable(read.Digest, read.transactions, read.others))
	}
	return read, err
}

// readChanges reads the rows that were written since a cached table. The result is not complete if
// a row was deleted, or the server has restarted, which changes all revisions.
func (s *source) readChanges(ctx context.Context, c conn, cached *sqlstore.Table) (read snapshot, complete bool, err error) {
	seen, err := parseTransactions(cached.Cursor)
	if err != nil {
		return snapshot{}, false, err
	}
	read, err = s.table.readRecords(ctx, c, cached.Digest, seen.laterRowSQL())
	if err != nil || read.Digest == cached.Digest {
		return read, err == nil, err
	}

	table := cached.With(read.Digest, read.transactions, read.others)
	startedAt, _, _ := strings.Cut(cached.Digest, "/")
	if read.Digest != startedAt+"/"+strconv.FormatInt(table.Sum(), 10) {
		return snapshot{}, false, nil
	}

	s.cache.Store(table)
	sessions := read.Records[:len(read.Records)-len(read.others)]
	read.Records = append(table.Records(), sessions...)
	return read, true, nil
}

// laterRowSQL returns the SQL condition for a row that was written by none of the transactions.
// A row has only the lower 32 bits of its transaction's number.
func (t transactions) laterRowSQL() string {
	running := make([]string, len(t.running))
	for i, transaction := range t.running {
		running[i] = strconv.FormatUint(uint64(uint32(transaction)), 10)
	}
	return fmt.Sprintf("(age(xmin) between 0 and age('%d'::xid) or xmin = any('{%s}'::xid[]))", uint32(t.next), strings.Join(running, ","))
}
