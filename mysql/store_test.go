package mysql_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/mysql"
	"highlander/store"
	"highlander/store/storetest"
)

func TestStore(t *testing.T) {
	t.Parallel()
	url := sharedServer(t).URL() + "?table=" + newTable()
	storetest.TestStore(t, func(t *testing.T) store.Store { return unclosedStore(t, url) })
}

// view is a store, and the records that its watch has reported.
type view struct {
	store.Store
	t        *testing.T
	watching *storetest.Watching
	records  map[string]store.Record
}

func watch(t *testing.T, s store.Store) *view {
	t.Helper()
	v := &view{Store: s, t: t, watching: storetest.Watch(t, s)}
	v.apply(v.watching.All)
	return v
}

func (v *view) apply(changes store.Changes) {
	if changes.All {
		v.records = map[string]store.Record{}
	}
	for _, r := range changes.Records {
		v.records[r.Key] = r
	}
}

// await waits until a key has a value, or none for "".
func (v *view) await(key, value string) store.Record {
	v.t.Helper()
	for v.records[key].Value != value {
		v.apply(v.watching.Next())
	}
	return v.records[key]
}

// put writes a value at the reported revision, and waits until the watch reports it.
func (v *view) put(key, value string) store.Record {
	v.t.Helper()
	must(v.t, v.Swap(v.t.Context(), store.Record{Key: key, Revision: v.records[key].Revision, Value: value}))
	return v.await(key, value)
}

// fill writes the records id/0 to id/n-1.
func (v *view) fill(n int) {
	v.t.Helper()
	var records []store.Record
	for i := range n {
		records = append(records, store.Record{Key: fmt.Sprint("id/", i), Value: "filled"})
	}
	for part := range slices.Chunk(records, store.MaxSwap) {
		must(v.t, v.Swap(v.t.Context(), part...))
	}
	v.await(records[n-1].Key, "filled")
}

// watchError returns the error of a watch that cannot begin.
func watchError(t *testing.T, s store.Store) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return s.Watch(ctx, func(changes store.Changes) {
		t.Errorf("the watch has begun, with %d records", len(changes.Records))
		cancel()
	})
}

// wantError checks that an error is one line with all the given parts, and has no password.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error; want one with %q", parts)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error %q lacks %q", err, part)
		}
	}
	if strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), servers.MySQLPassword) {
		t.Errorf("the error %q has several lines or a password", err)
	}
}

func TestManualChangesAreReportedWithNewRevisions(t *testing.T) {
	t.Parallel()
	for _, ids := range []int{1, 2000} { // the larger table is not scanned at each poll
		t.Run(fmt.Sprint(ids, " ids"), func(t *testing.T) {
			server, table := sharedServer(t), newTable()
			v := watch(t, openStore(t, server.URL()+"?ttl=1s&table="+table))
			v.fill(ids)
			seen := map[string]bool{v.put("id/a", "ours").Revision: true}

			for _, step := range []struct{ sql, value string }{
				{"update $table set value = 'edited' where record_key = 'id/a'", "edited"},
				{"update $table set value = 'ours' where record_key = 'id/a'", "ours"},
				{"update $table set value = 'same time', written_at = written_at where record_key = 'id/a'", "same time"},
				{"update $table set value = '' where record_key = 'id/a'", " "},
				{"delete from $table where record_key = 'id/a'", ""},
				{"insert into $table (record_key, value) values ('id/a', 'ours')", "ours"},
				{"update $table set record_key = 'ID/A' where record_key = 'id/a'", ""},
				{"insert into $table (record_key, value) values ('id/a ', 'padded'), ('id/a', 'ours')", "ours"},
				{"truncate $table", ""},
				{"insert into $table (record_key, value) values ('id/a', 'ours')", "ours"},
				{"drop table $table", ""},
			} {
				admin(t, server, strings.ReplaceAll(step.sql, "$table", table))
				revision := v.await("id/a", step.value).Revision
				if revision != "" && seen[revision] {
					t.Errorf("%s: revision %q is used again", step.sql, revision)
				}
				seen[revision] = true
			}

			if r := v.put("id/a", "ours"); seen[r.Revision] {
				t.Errorf("in the new table, revision %q is used again", r.Revision)
			}
		})
	}
}

func TestAManualEditDefeatsASwap(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	v := watch(t, openStore(t, server.URL()+"?table="+table))
	before := v.put("id/a", "ours")
	admin(t, server, "update "+table+" set value = 'edited' where record_key = 'id/a'")

	must(t, v.Swap(t.Context(), store.Record{Key: "id/a", Revision: before.Revision, Value: "stale"}))
	if all := storetest.First(t, v.Store).Records; len(all) != 1 || all[0].Value != "edited" {
		t.Errorf("the table has %+v", all)
	}
}

// The server ends a deadlock by rolling back the smaller transaction, which is the store's.
func TestASwapSurvivesADeadlock(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	v := watch(t, openStore(t, server.URL()+"?table="+table))
	v.fill(100)
	db := openDB(t, server.AdminDSN())
	lock := "select 1 from " + table + " where record_key = '%s' for update"

	a, b := v.put("id/a", "first"), v.put("id/b", "first")
	a.Value, b.Value = "swapped", "swapped"
	tx, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	_, err = tx.Exec("update " + table + " force index (primary) set value = 'large' where record_key between 'id/0' and 'id/98'")
	must(t, err)
	_, err = tx.Exec(fmt.Sprintf(lock, "id/b"))
	must(t, err)

	swapped := make(chan error, 1)
	go func() { swapped <- v.Swap(t.Context(), a, b) }()
	eventually(t, "the swap has locked id/a and waits for id/b", func() bool {
		_, err := db.Exec(fmt.Sprintf(lock, "id/a") + " nowait")
		return err != nil
	})
	_, err = tx.Exec(fmt.Sprintf(lock, "id/a"))
	must(t, err)
	must(t, tx.Rollback())

	must(t, <-swapped)
	v.await("id/a", "swapped")
	v.await("id/b", "swapped")
}

// Otherwise each renewal would leave a thread behind on the server that waits for the lock.
func TestTheServerGivesUpOnALock(t *testing.T) {
	t.Parallel()
	for _, lock := range []string{"begin; delete from %s", "lock tables %s read"} {
		t.Run(lock, func(t *testing.T) {
			t.Parallel()
			server, table := sharedServer(t), newTable()
			v := watch(t, poolStore(t, openDB(t, server.DSN()+"?innodb_lock_wait_timeout=3600"), table))
			session := v.put("node/a", "first")
			_, err := openDB(t, server.AdminDSN()+"?multiStatements=true").Exec(fmt.Sprintf(lock, table))
			must(t, err)

			session.Value = "second"
			eventually(t, "a swap fails with the server's error", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // MySQL 5.7 gives up a second late
				defer cancel()
				err := v.Swap(ctx, session)
				wantError(t, err)
				return strings.Contains(err.Error(), table+"` is locked")
			})
		})
	}
}

func TestAnAbandonedReadStopsWaitingForALockAfterTheNextLogin(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	admin(t, server, mysql.Schema(table))
	dsn := server.DSN()
	if servers.IsMySQL5() { // it ignores the statement's hint, so the comment of New asks for this
		dsn += "?lock_wait_timeout=2"
	}
	source := mysql.NewSource(openDB(t, dsn), table)
	defer func() { must(t, source.Close()) }()
	first, err := source.Read(t.Context(), "")
	must(t, err)
	_, err = openDB(t, server.AdminDSN()).Exec("lock tables " + table + " write")
	must(t, err)

	ctx, abandon := context.WithCancel(t.Context())
	defer abandon()
	ended := make(chan error, 1)
	go func() {
		_, err := source.Read(ctx, first.Digest)
		ended <- err
	}()
	db := openDB(t, server.AdminDSN())
	waiting := "select count(*) from information_schema.processlist where user = 'app' and locate('`" + table + "`', info) > 0"
	eventually(t, "the read waits", func() bool { return value[int](t, db, waiting) > 0 || len(ended) > 0 })
	abandon()
	wantError(t, <-ended)
	must(t, source.Write(t.Context(), first.Server))
	eventually(t, "the server ends the read", func() bool { return value[int](t, db, waiting) == 0 })
}
