package mysql_test

import (
	"context"
	"database/sql"
	"maps"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/mysql"
	"highlander/store"
	"highlander/store/storetest"
)

// isolationVariable is the name that every tested version of the server knows.
func isolationVariable() string {
	if servers.IsMariaDB() {
		return "tx_isolation"
	}
	return "transaction_isolation"
}

// sessionState returns the variables of the only connection of a pool, its id among them. It
// fails the test if a transaction is open there.
func sessionState(t *testing.T, db *sql.DB) map[string]string {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), "show session variables")
	must(t, err)
	state := map[string]string{}
	for rows.Next() {
		var name, value sql.NullString
		must(t, rows.Scan(&name, &value))
		state[name.String] = value.String
	}
	must(t, rows.Err())
	for _, volatile := range []string{"timestamp", "rand_seed1", "rand_seed2", "statement_id", "warning_count", "error_count", "gtid_executed", "gtid_owned"} {
		delete(state, volatile)
	}

	// The server refuses this inside a transaction. The rollback takes it back.
	for _, statement := range []string{"set transaction read write", "start transaction", "rollback"} {
		_, err = db.ExecContext(t.Context(), statement)
		must(t, err)
	}
	return state
}

func TestAnyPoolWorksAndKeepsItsSettings(t *testing.T) {
	t.Parallel()
	isolation := isolationVariable()
	settings := []string{
		"",
		"autocommit=0",
		"autocommit=0&completion_type=1&" + isolation + "='SERIALIZABLE'",
		isolation + "='READ-UNCOMMITTED'",
		isolation + "='READ-COMMITTED'",
		"charset=latin1",
		"charset=gbk",
		"charset=binary",
		"charset=ascii&collation=ascii_general_ci",
		"parseTime=true&loc=Local&time_zone='-07:00'",
		"clientFoundRows=true&columnsWithAlias=true&interpolateParams=true&multiStatements=true&rejectReadOnly=true&compress=true",
		"sql_mode=''",
		"sql_mode='ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES,HIGH_NOT_PRECEDENCE,PAD_CHAR_TO_FULL_LENGTH,ONLY_FULL_GROUP_BY,NO_UNSIGNED_SUBTRACTION'",
		"sql_safe_updates=1&sql_select_limit=1&default_storage_engine='MyISAM'",
	}
	if servers.IsMariaDB() {
		settings = append(settings, "sql_mode='ORACLE'", "sql_mode='EMPTY_STRING_IS_NULL,SIMULTANEOUS_ASSIGNMENT,MSSQL,MAXDB'")
	}

	for _, setting := range settings {
		t.Run(setting, func(t *testing.T) {
			server, table := sharedServer(t), newTable()
			db := openDB(t, server.DSN()+"?"+setting)
			db.SetMaxOpenConns(1)
			before := sessionState(t, db)
			ours, other := watch(t, poolStore(t, db, table)), watch(t, openStore(t, server.URL()+"?table="+table))

			// Both stores must see the same bytes and revisions, and a change after an idle poll.
			for _, key := range []string{"id/a", "node/a"} {
				for _, value := range []string{`é 漢 🗡 \' " ? `, "second", ""} {
					if written, read := ours.put(key, value), other.await(key, value); written != read {
						t.Errorf("the pool sees %+v, another node %+v", written, read)
					}
					other.put(key, value+"other")
					ours.await(key, value+"other")
				}
			}

			// Stopping the watch may interrupt a query, which costs the connection.
			conn, err := db.Conn(t.Context())
			must(t, err)
			ours.watching.Stop()
			must(t, conn.Close())
			after := sessionState(t, db)
			maps.DeleteFunc(after, func(name, value string) bool { return before[name] == value })
			if len(after) > 0 {
				t.Errorf("the session has changed: %v", after)
			}
		})
	}
}

func TestStoppedWatchLeavesTheOnlyConnectionToTheProgram(t *testing.T) {
	t.Parallel()
	db := openDB(t, sharedServer(t).DSN())
	db.SetMaxOpenConns(1)
	before := sessionState(t, db)["pseudo_thread_id"]
	busy, err := db.Conn(t.Context())
	must(t, err)

	s := poolStore(t, db, newTable())
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { _ = s.Watch(ctx, func(store.Changes) {}) })
	eventually(t, "the watch waits for the pool", func() bool { return db.Stats().WaitCount > 0 })
	cancel()
	watching.Wait()

	must(t, busy.Close())
	if after := sessionState(t, db)["pseudo_thread_id"]; after != before {
		t.Errorf("the program has connection %s instead of %s", after, before)
	}
}

// The application may change the settings of a connection at any time.
func TestUncommittedRowsAreNotReported(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	db := openDB(t, server.DSN())
	db.SetMaxOpenConns(1)
	v := watch(t, poolStore(t, db, table))
	v.put("node/a", "committed")
	v.put("node/b", "first")

	_, err := db.Exec("set session transaction isolation level read uncommitted")
	must(t, err)
	tx, err := openDB(t, server.AdminDSN()).BeginTx(t.Context(), nil)
	must(t, err)
	defer func() { _ = tx.Rollback() }()
	_, err = tx.Exec("update " + table + " set value = 'uncommitted' where record_key = 'node/a'")
	must(t, err)

	v.put("node/b", "second")
	if r := v.records["node/a"]; r.Value != "committed" {
		t.Errorf("the watch has reported %+v", r)
	}
}

func TestCloseLeavesThePoolOpen(t *testing.T) {
	t.Parallel()
	db := openDB(t, sharedServer(t).DSN())
	cluster, err := mysql.New(db, newTable())
	must(t, err)
	must(t, cluster.Close())
	must(t, db.PingContext(t.Context()))
}

func TestAnExhaustedPoolIsNamed(t *testing.T) {
	t.Parallel()
	db := openDB(t, sharedServer(t).DSN())
	db.SetMaxOpenConns(1)
	s := poolStore(t, db, newTable())
	storetest.First(t, s)
	busy, err := db.Conn(t.Context())
	must(t, err)
	defer func() { must(t, busy.Close()) }()

	// On a busy machine, a write may time out before it has asked the pool. The pool's WaitCount does
	// not show when it has, because a login of the stopped watch may wait there too.
	eventually(t, "a write names the pool", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		err = s.Swap(ctx, store.Record{Key: "id/a", Value: "x"})
		return err != context.DeadlineExceeded //nolint:errorlint // the explanation wraps it
	})
	wantError(t, err, "all 1 connections of the pool are in use", "SetMaxOpenConns")
}
