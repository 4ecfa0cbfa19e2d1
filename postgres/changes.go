package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

// errNewEpoch says that the server process or the table is not the one that was read before.
var errNewEpoch = errors.New("the server has restarted, or the table was replaced")

// read is Read on a connection.
func (s *source) read(ctx context.Context, c conn, digest string) (store.Snapshot, error) {
	if digest != "" && digest != noTable {
		if read, err := s.readChanges(ctx, c, digest); !isMissing(err) && !errors.Is(err, errNewEpoch) {
			return read, err
		}
	}
	all, err := s.table.readAll(ctx, c, &s.cache, digest)
	return all.Snapshot, err
}

// readChanges transfers only the rows that have changed. It takes the identity of the server from
// the digest, because asking for it is costly. The identity of a primary cannot change unless its
// start time or the OID of the table does.
func (s *source) readChanges(ctx context.Context, c conn, digest string) (store.Snapshot, error) {
	server, rest, _ := strings.Cut(digest, " ")
	epoch, _, _ := strings.Cut(rest, " ")
	return s.cache.Read(digest, sqlstore.ChangedRows, sqlstore.ChangedRows, func(q sqlstore.Query) (sqlstore.Result, error) {
		result, err := s.table.query(ctx, c, q, quote(server))
		if err == nil && result.Epoch != epoch {
			err = errNewEpoch
		}
		return result, err
	})
}

// laterRowSQL returns the SQL condition for a row that was written by none of the transactions.
// A row has only the lower 32 bits of its transaction's number.
func (t transactions) laterRowSQL() string {
	running := make([]string, len(t.running))
	for i, transaction := range t.running {
		running[i] = strconv.FormatUint(uint64(uint32(transaction)), 10)
	}
	return fmt.Sprintf("(age(xmin) <= age('%d'::xid) and age(xmin) >= 0 or xmin = any('{%s}'::xid[]))", uint32(t.next), strings.Join(running, ","))
}
