package postgres_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// The sizes of the largest result of a poll, in a table with 1,000 sessions and 1,000 ids.
const (
	oneRow  = 2000
	list    = 10_000
	onePart = 300_000
)

func TestAPollAfterAChangeTransfersOnlyTheChange(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"id/", store.SessionPrefix} {
		t.Run(prefix, func(t *testing.T) { testChanges(t, prefix) })
	}
}

func testChanges(t *testing.T, prefix string) {
	server, schema := sharedServer(t), newSchema()
	table := pgx.Identifier{schema, "records"}.Sanitize()
	s := openStore(t, inSchema(server.URL(), schema)+"&poll=10ms&ttl=10m")
	must(t, s.Swap(t.Context(), store.Record{Key: "id/first", Value: "creates the table"}))
	adminExec(t, server, "insert into "+table+" select prefix || i, repeat('x', 100) from generate_series(1, 1000) i, unnest(array['id/', 'node/']) prefix")

	app, err := pgx.Connect(t.Context(), server.URL())
	must(t, err)
	defer func() { _ = app.Close(context.Background()) }()
	exec := func(statement string) {
		t.Helper()
		_, err := app.Exec(t.Context(), statement)
		must(t, err)
	}
	set := func(key, value string) string {
		return fmt.Sprintf("update %s set value = '%s' where key = '%s'", table, value, prefix+key)
	}

	received := postgres.CountPolledBytes(s)
	w := storetest.Watch(t, s)
	expect := func(want string, maxBytes int64) {
		t.Helper()
		var got []string
		for _, r := range w.Next().Records {
			got = append(got, strings.TrimPrefix(r.Key, prefix)+"="+r.Value)
		}
		slices.Sort(got)
		if largest := received.Swap(0); strings.Join(got, " ") != want || largest > maxBytes {
			t.Errorf("the Watch reports %q after a read of %d bytes, want %q after at most %d", got, largest, want, maxBytes)
		}
	}
	received.Store(0)

	exec(set("1", "updated"))
	expect("1=updated", oneRow)

	exec("begin; " + set("2", "committed late"))
	adminExec(t, server, set("3", "overtakes"))
	expect("3=overtakes", oneRow)
	exec("commit")
	expect("2=committed late", oneRow)

	// A snapshot does not list subtransactions, and no row shows a delete.
	exec("begin; savepoint s; " + set("4", "in a subtransaction"))
	adminExec(t, server, set("3", "overtakes again"))
	expect("3=overtakes again", oneRow)
	exec("commit")
	expect("4=in a subtransaction", onePart)
	exec(fmt.Sprintf("delete from %s where key = '%s5'", table, prefix))
	expect("5=", list)
	exec(fmt.Sprintf("update %s set key = key || '-renamed', value = 'moved' where key = '%s6'", table, prefix))
	expect("6-renamed=moved 6=", list)
}

func TestAPollIsOneQueryThatDoesNotGrowWithTheIdleRows(t *testing.T) {
	t.Parallel()
	server := startServer(t) // the transactions of other tests would lengthen the cursor
	cost := func(rows int) int {
		schema := newSchema()
		table := pgx.Identifier{schema, "records"}.Sanitize()
		adminExec(t, server, postgres.Schema(schema)+
			fmt.Sprintf("insert into %s select prefix || i, 'idle' from generate_series(1, %d) i, unnest(array['id/', 'node/']) prefix", table, rows))
		read := postgres.CountingReader(openStore(t, inSchema(server.AdminURL(), schema)+"&ttl=10m"))
		first, _, err := read(t.Context(), "")
		must(t, err)

		adminExec(t, server, "update "+table+" set value = 'renewed' where key = 'node/1'")
		next, sizes, err := read(t.Context(), first.Digest)
		must(t, err)
		isRenewed := func(r store.Record) bool { return r.Value == "renewed" }
		if next.Digest != first.Digest || next.Server != first.Server || len(next.Records) != rows || !slices.ContainsFunc(next.Records, isRenewed) {
			t.Errorf("%d rows: a poll has %d records and the digest %q, after %q", rows, len(next.Records), next.Digest, first.Digest)
		}
		if len(sizes) != 1 {
			t.Fatalf("%d rows: a poll is %d queries", rows, len(sizes))
		}
		return sizes[0]
	}

	const digits = 50
	if few, many := cost(3), cost(3000); many > few+digits || many > 2000 {
		t.Errorf("a poll transfers %d bytes with few rows, and %d with many", few, many)
	}
}
