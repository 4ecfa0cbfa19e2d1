package mysql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"highlander/mysql"
	"highlander/store"
)

// sessionStatus returns counters of the only connection of a pool.
func sessionStatus(t *testing.T, db *sql.DB) map[string]int {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), "show session status where variable_name in"+
		" ('Questions', 'Bytes_sent', 'Bytes_received', 'Handler_read_next', 'Handler_read_key')")
	must(t, err)
	status := map[string]int{}
	for rows.Next() {
		var name string
		var n int
		must(t, rows.Scan(&name, &n))
		status[name] = n
	}
	must(t, rows.Err())
	return status
}

// filledSource returns a source, its pool of one connection, and its first snapshot. It scans the
// table for manual changes only when the test says so.
func filledSource(t *testing.T, ids int) (*mysql.Source, *sql.DB, *view, store.Snapshot) {
	t.Helper()
	server, table := sharedServer(t), newTable()
	other := watch(t, openStore(t, server.URL()+"?table="+table))
	other.fill(ids)
	admin(t, server, "update "+table+" set written_at = written_at - interval 1 hour") // a cursor lists the recent writes
	other.put("node/a", "first")

	db := openDB(t, server.DSN())
	db.SetMaxOpenConns(1)
	source := mysql.NewSource(db, table)
	t.Cleanup(func() { must(t, source.Close()) })
	first, err := source.Read(t.Context(), "")
	must(t, err)
	if len(first.Records) != ids+1 {
		t.Fatalf("the first read has %d records, want %d", len(first.Records), ids+1)
	}
	return source, db, other, first
}

func TestAnIdlePollIsOneQueryThatDoesNotGrowWithTheIDs(t *testing.T) {
	t.Parallel()
	cost := func(ids int, scan bool) map[string]int {
		source, db, other, first := filledSource(t, ids)
		other.put("node/a", "renewed")
		source.ScanNext(scan)

		before := sessionStatus(t, db)
		idle, err := source.Read(t.Context(), first.Digest)
		must(t, err)
		after := sessionStatus(t, db)
		if idle.Digest != first.Digest || len(idle.Records) != 1 || idle.Records[0].Value != "renewed" {
			t.Errorf("%d ids: an idle poll has %d records and the digest %q, after %q", ids, len(idle.Records), idle.Digest, first.Digest)
		}
		for name := range after {
			after[name] -= before[name]
		}
		t.Logf("%d ids, scan %v: %v", ids, scan, after)
		return after
	}

	for _, scan := range []bool{false, true} {
		few, many := cost(200, scan), cost(10_000, scan)    // below fewRows, a scan is another statement
		if queries := many["Questions"] - 1; queries != 1 { // one is the SHOW STATUS
			t.Errorf("scan %v: a poll is %d queries", scan, queries)
		}
		const digits = 30
		if many["Bytes_sent"] > few["Bytes_sent"]+digits || many["Bytes_received"] > few["Bytes_received"]+digits {
			t.Errorf("scan %v: the bytes grow with the ids", scan)
		}
		if rows := many["Handler_read_next"] + many["Handler_read_key"]; !scan && rows > 20 {
			t.Errorf("a poll between scans reads %d rows", rows)
		}
	}
}

// crowd reads a table with idle sessions, one snapshot at a time.
type crowd struct {
	t       *testing.T
	db      *sql.DB
	source  *mysql.Source
	witness *mysql.Source // always reads all rows
	last    store.Snapshot
}

// newCrowd fills a table with 2,000 ids and the sessions node/0 to node/n-1. All were written long ago.
func newCrowd(t *testing.T, sessions int) *crowd {
	t.Helper()
	server, table := sharedServer(t), newTable()
	rows := []string{"('.marker', '-', '2020-01-01')"}
	for prefix, n := range map[string]int{"id/": 2000, store.SessionPrefix: sessions} {
		for i := range n {
			rows = append(rows, fmt.Sprintf("('%s%d', 'idle', '2020-01-01')", prefix, i))
		}
	}
	admin(t, server, mysql.Schema(table)+"insert into "+table+" (record_key, value, written_at) values "+strings.Join(rows, ", "))

	c := &crowd{t: t, db: openDB(t, server.DSN())}
	c.db.SetMaxOpenConns(1)
	c.source, c.witness = mysql.NewSource(c.db, table), mysql.NewSource(openDB(t, server.DSN()), table)
	t.Cleanup(func() { must(t, errors.Join(c.source.Close(), c.witness.Close())) })
	var err error
	c.last, err = c.source.Read(t.Context(), "")
	must(t, err)
	return c
}

// pollAfter runs a statement, and polls without a scan. It returns the number of queries, and the
// bytes in both directions. It fails the test unless the snapshot has exactly the stored sessions.
func (c *crowd) pollAfter(statement string) (queries, bytes int) {
	t := c.t
	t.Helper()
	_, err := c.db.Exec(strings.ReplaceAll(statement, "$table", c.source.Table()))
	must(t, err)
	c.source.ScanNext(false)
	before := sessionStatus(t, c.db)
	c.last, err = c.source.Read(t.Context(), c.last.Digest)
	must(t, err)
	after := sessionStatus(t, c.db)

	stored, err := c.witness.Read(t.Context(), "")
	must(t, err)
	if !maps.Equal(sessionsOf(c.last), sessionsOf(stored)) {
		t.Errorf("after %q, the snapshot does not have the stored sessions", statement)
	}
	grown := func(name string) int { return after[name] - before[name] }
	return grown("Questions") - 1, grown("Bytes_sent") + grown("Bytes_received") // one is the SHOW STATUS
}

func sessionsOf(snapshot store.Snapshot) map[store.Record]bool {
	sessions := map[store.Record]bool{}
	for _, r := range snapshot.Records {
		if strings.HasPrefix(r.Key, store.SessionPrefix) {
			sessions[r] = true
		}
	}
	return sessions
}

// recentWrite is the SQL for a write that a cursor finds, however long the test stalls.
const recentWrite = "value = 'renewed', write_id = 1, written_at = now() + interval 1 hour"

func TestAPollIsOneQueryThatDoesNotGrowWithTheIdleSessions(t *testing.T) {
	t.Parallel()
	const renewal, digits = "update $table set " + recentWrite + " where record_key = 'node/1'", 30
	_, few := newCrowd(t, 3).pollAfter(renewal)
	if queries, many := newCrowd(t, 3000).pollAfter(renewal); queries != 1 || many > few+digits || many > 3000 {
		t.Errorf("a poll is %d queries of %d bytes with many sessions, and %d bytes with few", queries, many, few)
	}
}

func TestChangesOfSessionsThatTheCursorMissesAreSeen(t *testing.T) {
	t.Parallel()
	const list, allSessions = 10_000, 40_000 // bytes; the ids would take 150,000
	c := newCrowd(t, 300)
	for _, step := range []struct {
		name, sql string
		maxBytes  int
	}{
		{"a deletion", "delete from $table where record_key in ('node/1', 'node/2')", list},
		{"a deletion with an insertion", "update $table set record_key = 'node/new', " + recentWrite + " where record_key = 'node/3'", list},
		{"a late commit", "update $table set write_id = 2, written_at = now() - interval 1 hour where record_key = 'node/4'", allSessions},
		{"a manual edit of the value", "update $table set value = 'edited', written_at = written_at where record_key = 'node/5'", allSessions},
		{"a manual edit of the time", "update $table set written_at = '2021-01-01' where record_key = 'node/6'", allSessions},
	} {
		if queries, bytes := c.pollAfter(step.sql); queries > 2 || bytes > step.maxBytes {
			t.Errorf("after %s, a poll is %d queries of %d bytes", step.name, queries, bytes)
		}
	}
}

func TestAPollAfterAChangeTransfersOnlyTheChange(t *testing.T) {
	t.Parallel()
	const ids = 2000
	source, db, other, last := filledSource(t, ids)
	read := func() (bytes int) {
		before := sessionStatus(t, db)["Bytes_sent"]
		next, err := source.Read(t.Context(), last.Digest)
		must(t, err)
		last = next
		return sessionStatus(t, db)["Bytes_sent"] - before
	}

	other.put("id/new", "changed")
	if bytes := read(); bytes > 5000 {
		t.Errorf("the server has sent %d bytes", bytes)
	}
	changed := slices.DeleteFunc(slices.Clone(last.Records), func(r store.Record) bool { return r.Value != "changed" })
	if len(last.Records) != ids+2 || len(changed) != 1 {
		t.Errorf("the snapshot has %d records, of which these have changed: %v", len(last.Records), changed)
	}
}

func TestAPollInABurstDoesNotTransferEarlierWritesAgain(t *testing.T) {
	t.Parallel()
	source, db, other, last := filledSource(t, 500)
	_, err := db.Exec("update " + source.Table() + " set written_at = now() + interval 1 hour") // so they stay recent
	must(t, err)

	// A write that takes over a second to commit causes a full read, so the best poll counts.
	var sizes []int
	for _, key := range []string{"id/a", "id/b", "id/c", "id/d"} {
		other.put(key, "changed")
		before := sessionStatus(t, db)["Bytes_sent"]
		last, err = source.Read(t.Context(), last.Digest)
		must(t, err)
		sizes = append(sizes, sessionStatus(t, db)["Bytes_sent"]-before)
	}
	if slices.Min(sizes) > 5000 || len(last.Records) != 505 {
		t.Errorf("the server has sent %v bytes, and the snapshot has %d records", sizes, len(last.Records))
	}
}

func TestALargeTableIsScannedLessOften(t *testing.T) {
	t.Parallel()
	const ttl = store.DefaultTTL
	if pause := mysql.ScanPause(900, ttl); pause >= store.DefaultPollInterval {
		t.Errorf("900 rows are scanned every %v, not at each poll", pause)
	}
	if pause := mysql.ScanPause(10_000, ttl); pause < 8*store.DefaultPollInterval {
		t.Errorf("10,000 rows are scanned every %v", pause)
	}
	if pause := mysql.ScanPause(1_000_000, ttl); pause > ttl/4 {
		t.Errorf("a holder would take %v to repair its record; other nodes wait for %v", pause, ttl)
	}
}

func TestWritesOfNodesAreSeenWithoutAScan(t *testing.T) {
	t.Parallel()
	source, db, other, last := filledSource(t, 3)
	step := func(what string, do func(), key, want string) {
		t.Helper()
		do()
		source.ScanNext(false)
		next, err := source.Read(t.Context(), last.Digest)
		must(t, err)
		got := ""
		for _, r := range next.Records {
			if r.Key == key {
				got = r.Value
			}
		}
		if next.Digest == last.Digest || got != want {
			t.Errorf("%s: %s is %q, and the digest %q after %q", what, key, got, next.Digest, last.Digest)
		}
		last = next
	}
	exec := func(statement string) {
		_, err := db.Exec(statement)
		must(t, err)
	}

	step("insert", func() { other.put("id/a", "inserted") }, "id/a", "inserted")
	step("update", func() { other.put("id/a", "updated") }, "id/a", "updated")
	step("delete", func() { other.put("id/a", "") }, "id/a", "")
	step("a manual edit, then a node joins", func() {
		exec("update " + source.Table() + " set value = 'edited' where record_key = 'id/0'")
		other.put("node/b", "joins")
	}, "id/0", "edited")
	step("a write that has taken long to commit", func() {
		exec("update " + source.Table() + " set value = 'late', written_at = now() - interval 1 hour where record_key = 'id/2'")
		other.put("id/b", "moves the marker")
	}, "id/2", "late")
	step("the marker is deleted", func() { exec("delete from " + source.Table() + " where record_key = '.marker'") }, "id/1", "filled")
	step("update without a marker", func() { other.put("id/1", "updated") }, "id/1", "updated")
}
