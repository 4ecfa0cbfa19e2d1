package postgres_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// runClient runs a client program of PostgreSQL as the superuser.
func runClient(t *testing.T, server *servers.Postgres, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program, append(args, "--dbname", server.AdminURL())...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// needClients skips a test unless the client programs can dump the server.
func needClients(t *testing.T, server *servers.Postgres) {
	t.Helper()
	for _, program := range []string{"psql", "pg_dump", "pg_restore"} {
		servers.Need(t, program)
	}
	suite.Need(t, "pg_dump", exec.CommandContext(t.Context(), "pg_dump", "--schema-only", server.AdminURL()).Run())
}

// runSlowly runs a plain dump with a pause before each statement that changes the schema.
func runSlowly(t *testing.T, server *servers.Postgres, dump string) {
	t.Helper()
	text, err := os.ReadFile(dump)
	must(t, err)
	const pause = "\nselect pg_sleep(0.1);"
	slow := strings.NewReplacer("\nDROP ", pause+"\nDROP ", "\nCREATE ", pause+"\nCREATE ", "\nALTER ", pause+"\nALTER ").Replace(string(text))
	must(t, os.WriteFile(dump, []byte(slow), 0o600))
	runClient(t, server, "psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", dump)
}

// wait has a node wait for an id until the end of the test. The channel receives the lease.
func wait(t *testing.T, node *store.Cluster, id string) <-chan highlander.Lease {
	acquired, done := make(chan highlander.Lease, 1), make(chan struct{})
	go func() {
		defer close(done)
		if lease, err := node.Acquire(t.Context(), id, highlander.AcquireOptions{}); err == nil {
			acquired <- lease
		}
	}()
	t.Cleanup(func() { <-done })
	return acquired
}

// storedHolder returns the session that the table names as the holder of the id "id".
func storedHolder(t *testing.T, server *servers.Postgres, schema string) string {
	t.Helper()
	return admin[string](t, server, `select coalesce(max(value::jsonb ->> 'holder'), '') from `+pgx.Identifier{schema}.Sanitize()+`.records where key = 'id/id'`)
}

func TestDumpIsRestoredWhileNodesRun(t *testing.T) {
	t.Parallel()
	suite.NeedCI(t)
	server := startServer(t)
	needClients(t, server)
	for _, test := range []struct {
		name    string
		dump    []string
		restore func(t *testing.T, server *servers.Postgres, dump string)
	}{
		{"plain", []string{"--clean", "--if-exists"}, runSlowly},
		{"pg_restore", []string{"-Fc"}, func(t *testing.T, server *servers.Postgres, dump string) {
			runClient(t, server, "pg_restore", "--clean", "--exit-on-error", "--jobs=2", dump)
		}},
		{"single transaction", []string{"-Fc"}, func(t *testing.T, server *servers.Postgres, dump string) {
			runClient(t, server, "pg_restore", "--clean", "--single-transaction", dump)
		}},
		{"new database", nil, func(t *testing.T, server *servers.Postgres, dump string) {
			runClient(t, server, "psql", "-X", "-v", "ON_ERROR_STOP=1",
				"-c", `\connect postgres`, "-c", "drop database app with (force)", "-c", "create database app owner app")
			runSlowly(t, server, dump)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			adminExec(t, server, "drop schema if exists highlander cascade")
			url, dump := server.URL()+"&ttl=1m", filepath.Join(t.TempDir(), "dump")
			often := func(o *store.Options) { o.RenewInterval = 50 * time.Millisecond }

			// In the dump, the id is free.
			holder := openCluster(t, url, often)
			must(t, acquire(t, holder, "id").Release(t.Context()))
			runClient(t, server, "pg_dump", append(test.dump, "-f", dump)...)

			lease := acquire(t, holder, "id")
			session := storedHolder(t, server, postgres.DefaultSchema)
			var others []<-chan highlander.Lease
			for _, mode := range bothModes {
				node := openCluster(t, url+mode, often)
				acquire(t, node, newSchema())
				others = append(others, wait(t, node, "id"))
			}

			test.restore(t, server, dump)
			eventually(t, "the holder has restored its record", func() bool { return storedHolder(t, server, postgres.DefaultSchema) == session })
			if lease.Err() != nil || len(others[0])+len(others[1]) > 0 {
				t.Errorf("the lease has ended with %v, and %d others have begun", lease.Err(), len(others[0])+len(others[1]))
			}
		})
	}
}

// With this TTL, neither a renewal nor a timeout of the watch tells the holder of the new table.
func TestHolderRestoresItsRecordWhenANewcomerArrives(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, restored := range []bool{false, true} {
		schema := newSchema()
		url := inSchema(server.URL(), schema) + "&ttl=10m"
		holder := openCluster(t, url)
		must(t, acquire(t, holder, "id").Release(t.Context()))
		adminExecIn(t, server, schema, "create table $schema.backup as table $schema.records")
		lease := acquire(t, holder, "id")
		session := storedHolder(t, server, schema)

		sql := "drop table $schema.records;"
		if restored { // without a notification
			sql += "set role app;" + strings.Replace(postgres.Schema(schema), "select pg_notify", "--", 1) +
				"reset role; set session_replication_role = replica; insert into $schema.records table $schema.backup"
		}
		adminExecIn(t, server, schema, sql)

		// The poll interval lengthens the newcomer's pause, for a busy machine.
		second := wait(t, openCluster(t, url+"&poll=5s"), "id")
		eventually(t, "the id has a holder", func() bool {
			return admin[bool](t, server, "select exists (select from pg_tables where schemaname = $1 and tablename = 'records')", schema) &&
				storedHolder(t, server, schema) != ""
		})
		if storedHolder(t, server, schema) != session || lease.Err() != nil || len(second) > 0 {
			t.Errorf("restored=%v: the newcomer has the id; the first lease has ended with %v", restored, lease.Err())
		}
	}
}

// A parallel restore may create the trigger first. A duplicate key would then stop it.
func TestNothingIsWrittenBeforeThePrimaryKeyIsRestored(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, mode := range bothModes {
		schema := newSchema()
		s := openStore(t, inSchema(server.URL(), schema)+mode)
		record := store.Record{Key: "id/a", Value: "1"}
		must(t, s.Swap(t.Context(), record))

		adminExecIn(t, server, schema, "alter table $schema.records drop constraint records_pkey")
		_ = s.Swap(t.Context(), record) // with or without an error
		adminExecIn(t, server, schema, "alter table $schema.records add primary key (key)")
	}
}

func TestNodeThatStartsDuringARestorePauses(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, mode := range bothModes {
		schema := newSchema()
		adminExec(t, server, "set role app;"+postgres.Schema(schema))
		adminExecIn(t, server, schema, "alter table $schema.records disable trigger tell")
		s := openStore(t, inSchema(server.URL(), schema)+mode)
		wantLine(t, watchError(t, s), "restore")

		adminExecIn(t, server, schema, "alter table $schema.records enable trigger tell")
		if !storetest.First(t, s).Forgot || storetest.First(t, s).Forgot {
			t.Errorf("%q: want Forgot in the first report after the restore, and only there", mode)
		}
	}
}

func TestTableIsNotCreatedWhilePgRestoreRuns(t *testing.T) {
	t.Parallel()
	server, database := sharedServer(t), strings.ReplaceAll(newSchema(), " ", "")
	adminExec(t, server, "create database "+database+" owner app")
	url := strings.Replace(server.URL(), "/app?", "/"+database+"?", 1)
	restore, err := pgx.Connect(t.Context(), url+"&application_name=pg_restore")
	must(t, err)
	defer func() { _ = restore.Close(context.Background()) }()

	wantLine(t, openStore(t, url).Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}), "restore")
	must(t, restore.PgConn().Exec(t.Context(), "create schema highlander").Close())
}

func TestDroppedTableIsCreatedAgainAfterADelay(t *testing.T) {
	t.Parallel()
	const delay = time.Second
	server := startServer(t)
	for _, mode := range bothModes {
		s := openStore(t, server.URL()+mode)
		postgres.SetRecreateDelay(s, delay)
		write := func() error { return s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}) }
		must(t, write())

		failures := func() int { return strings.Count(server.LogTail(1<<20), "ERROR:") }
		before, droppedAt := failures(), time.Now()
		adminExec(t, server, "drop schema highlander cascade")
		wantLine(t, write(), "is missing", "restore", "highlander schema")
		eventually(t, "the table is created", func() bool { return write() == nil })
		if after := time.Since(droppedAt); after < delay {
			t.Errorf("%q: the table was created after %v", mode, after)
		}
		if n := failures() - before; n > 1 {
			t.Errorf("%q: the server has logged %d errors", mode, n)
		}
	}
}

// A new session makes the watch check the table. A lock on the catalog prolongs that check.
func TestChangeDuringTheCheckForARestoreIsReported(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "set role app;"+postgres.Schema(""))
	watching := storetest.Watch(t, openStore(t, server.URL()+"&ttl=10m"))

	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), server.AdminURL())
		must(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return conn
	}
	run := func(conn *pgx.Conn, sql string) { must(t, conn.PgConn().Exec(t.Context(), sql).Close()) }
	writer, locker := connect(), connect()
	run(writer, "insert into highlander.records values ('id/first', 'x')") // it caches the triggers
	watching.Next()

	run(locker, "begin; lock table pg_trigger")
	run(writer, "insert into highlander.records values ('node/new', 'x')")
	eventually(t, "the check waits", func() (waits bool) {
		must(t, locker.QueryRow(t.Context(), "select exists (select from pg_locks where not granted)").Scan(&waits))
		return waits
	})
	run(writer, "insert into highlander.records values ('id/last', 'x')")
	run(locker, "commit")

	for _, want := range []string{"node/new", "id/last"} {
		if got := watching.Next().Records; len(got) != 1 || got[0].Key != want {
			t.Fatalf("the watch reports %v, want %s", got, want)
		}
	}

	// A resting node makes no check, so the lock does not hold its watch up.
	resting := storetest.Watch(t, restingStore{openStore(t, server.URL()+"&ttl=10m")})
	run(locker, "begin; lock table pg_trigger")
	run(writer, "insert into highlander.records values ('node/next', 'x')")
	if got := resting.Next().Records; len(got) != 1 || got[0].Key != "node/next" {
		t.Errorf("the watch of a resting node reports %v", got)
	}
	run(locker, "commit")
}

// restingStore is the store of a node that always rests.
type restingStore struct{ store.Store }

func (s restingStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	return s.Store.Watch(hooks.WithRole(ctx, func() hooks.Role { return hooks.Resting }), tell)
}
