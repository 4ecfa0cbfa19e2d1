package postgres

import (
	"context"
	"fmt"
	"strings"

	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

const (
	// These settings override the defaults of the user and the database until the commit: a write
	// sees the rows of the writer that it has waited for, and survives a crash.
	beginWrite = `set transaction isolation level read committed; set local statement_timeout = %d;
select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') in ('off', 'local');
`

	// The advisory lock prevents a deadlock of nodes that lock the same rows in different orders.
	// It also lets only one node at a time wait for the server's NOTIFY lock, so the application
	// does not queue behind all of them. A write that is already outdated does not wait for it.
	//
	// This is a statement of its own so that swapRecords gets a new snapshot. With an old one, a
	// write that became outdated in the queue would lock its row, and cost a commit. The table is
	// locked first, as raising the lock later could deadlock with a migration.
	awaitTurn = `lock table $schema.records in row exclusive mode;
select pg_advisory_xact_lock(hashtextextended($channel, 0)) where exists (select from (values $expected) as c(key, revision)
	where c.revision = coalesce((select r.$revision from $schema.records r where r.key = c.key), ''));
`

	// Nothing is written to an unexpected server or table; the watch reports why.
	swapRecords = `with change as materialized (select * from (values $records) as c(key, revision, value)
		where $isExpectedServer and ` + hasTrigger + ` and ` + hasKey + `),
	deleted as (delete from $schema.records r using change c where r.key = c.key and r.$revision = c.revision and c.value = ''),
	updated as (update $schema.records r set value = c.value from change c where r.key = c.key and r.$revision = c.revision and c.value <> '')
insert into $schema.records select key, value from change where revision = '' and value <> '' on conflict do nothing`

	isSession = `starts_with(key, '` + store.SessionPrefix + `')`
	asJSON    = `json_build_object('key', key, 'revision', $revision, 'value', value)`
	asRow     = `json_build_object('key', key, 'revision', $revision, 'value', value, 'checksum', ` + checksum + `)`

	// checksum changes with each write of a row. It has 40 bits, so that a sum fits into 64.
	checksum = `hashtextextended(key, xmin::text::bigint) >> 24`

	// The digest covers both parts of the revisions.
	readRecords = `select $identity as server, pg_is_in_recovery() as standby, digest, sessions,
	case when digest <> $digest then (select json_agg(` + asRow + `) from $schema.records where not ` + isSession + ` and $isWanted) end as others,
	case when digest <> $digest then pg_current_snapshot()::text end as transactions
from (select json_agg(` + asJSON + `) filter (where ` + isSession + `) as sessions,
	concat(` + startIdentity + `, '/', coalesce(sum(` + checksum + `) filter (where not ` + isSession + `), 0)) as digest
	from $schema.records) r`
)

// noTable is the digest while there is no table.
const noTable = "none"

// snapshot is the table at one moment.
type snapshot struct {
	store.Snapshot

	// These are empty if the digest has not changed, or there is no table.
	transactions string         // the pg_snapshot
	others       []sqlstore.Row // the rows outside store.SessionPrefix that were asked for

	// oid identifies the table of a first read, and is 0 if there is none.
	oid int64
}

// read implements store.Source.Read. A first read also checks the table. If there is no table,
// there are no records: only a write creates it.
func (t *table) read(ctx context.Context, c conn, digest string) (snapshot, error) {
	if digest != "" && digest != noTable {
		if s, err := t.readRecords(ctx, c, digest, allRows); !isMissing(err) {
			return s, err
		}
	}

	oid, err := t.inspect(ctx, c)
	if err != nil {
		return snapshot{}, err
	}
	server, err := t.identify(ctx, c)
	if err != nil {
		return snapshot{}, err
	}
	if err := t.readFloor(ctx, c); err != nil {
		return snapshot{}, err
	}
	if oid == 0 {
		return snapshot{Snapshot: store.Snapshot{Server: server, Digest: noTable}}, nil
	}
	s, err := t.readRecords(ctx, c, digest, allRows)
	s.oid = oid
	return s, err
}

// allRows is the SQL condition for readRecords that leaves no row out.
const allRows = "true"

// readRecords reads the sessions and, if the digest has changed, the other rows that meet the SQL
// condition isWanted.
func (t *table) readRecords(ctx context.Context, c conn, digest, isWanted string) (snapshot, error) {
	var row struct {
		Server, Digest, Transactions string
		Standby                      bool
		Sessions                     []store.Record
		Others                       []sqlstore.Row
	}
	if err := queryRow(ctx, c, t.sql(readRecords, "$digest", quote(digest), "$isWanted", isWanted), &row); err != nil {
		return snapshot{}, err
	}
	if row.Standby {
		return snapshot{}, errStandby
	}

	records := row.Sessions
	for _, other := range row.Others {
		records = append(records, other.Record)
	}
	return snapshot{
		Snapshot:     store.Snapshot{Server: row.Server, Digest: row.Digest, Records: records},
		transactions: row.Transactions,
		others:       row.Others,
	}, nil
}

// write implements store.Source.Write. It may create the table: see [table.ensure].
func (t *table) write(ctx context.Context, c conn, server string, records []store.Record) error {
	if len(records) == 0 {
		return nil
	}
	expected, rows := make([]string, len(records)), make([]string, len(records))
	for i, r := range records {
		expected[i] = "(" + quote(r.Key) + ", " + quote(r.Revision) + ")"
		rows[i] = "(" + quote(r.Key) + ", " + quote(r.Revision) + ", " + quote(r.Value) + ")"
	}
	isExpectedServer := "true"
	if server != "" {
		isExpectedServer = t.sql("$identity = $server", "$server", quote(server))
	}
	sql := t.transaction(ctx, t.sql(awaitTurn+swapRecords,
		"$expected", strings.Join(expected, ", "), "$isExpectedServer", isExpectedServer, "$records", strings.Join(rows, ", ")))

	return t.execOrCreate(ctx, c, sql)
}

// execOrCreate runs a write, and creates the table for it if that is missing.
func (t *table) execOrCreate(ctx context.Context, c conn, sql string) error {
	// Each write to a missing table would add an error to the log of the server.
	if !t.restore.isMissing() {
		err := c.exec(ctx, sql)
		if err == nil {
			t.restore.noteExists(true)
		}
		if !isMissing(err) {
			return err
		}
	}
	if err := t.ensure(ctx, c); err != nil {
		return err
	}
	return c.exec(ctx, sql)
}

// transaction puts the settings of a write before its statements. The server runs the statements
// of one message as one transaction, so it needs no BEGIN, and an error leaves none open.
func (t *table) transaction(ctx context.Context, sql string) string {
	return fmt.Sprintf(beginWrite, writeTimeout(ctx, t.ttl)) + sql
}
