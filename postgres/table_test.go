package postgres_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// bothModes are the parameters of a node that listens, and of one that polls.
var bothModes = []string{"", "&poll=10ms"}

// adminExecIn has the superuser do something, with $schema replaced.
func adminExecIn(t *testing.T, server *servers.Postgres, schema, sql string) {
	t.Helper()
	adminExec(t, server, strings.ReplaceAll(sql, "$schema", pgx.Identifier{schema}.Sanitize()))
}

func TestUnusableTableIsNamedAndLeftAlone(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	const foreign = "drop table $schema.records; drop function $schema.tell; create table $schema.records "
	for _, test := range []struct{ sql, want string }{
		{"drop trigger tell on $schema.records", `no working trigger "tell"`},
		{"alter table $schema.records disable trigger all", `no working trigger "tell"`},
		{foreign + "(key text primary key, value text)", "choose another schema"},
		{foreign + "(id serial, artist text)", "is not Highlander's"},
	} {
		for _, mode := range bothModes {
			schema := newSchema()
			adminExec(t, server, "set role app;"+postgres.Schema(schema))
			adminExecIn(t, server, schema, "set role app;"+test.sql)
			s := openStore(t, inSchema(server.URL(), schema)+mode)
			name := pgx.Identifier{schema}.Sanitize() + ".records"
			wantLine(t, watchError(t, s), name, test.want)

			_ = s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}) // with or without an error
			if rows := admin[int](t, server, "select count(*) from "+name); rows != 0 {
				t.Errorf("%s: the table has %d rows", test.sql, rows)
			}
		}
	}
}

// The trigger would notify the channel of the old name.
func TestRenamedSchemaIsNoticed(t *testing.T) {
	t.Parallel()
	server, old, renamed := sharedServer(t), newSchema(), newSchema()
	adminExec(t, server, "set role app;"+postgres.Schema(old))
	adminExecIn(t, server, old, "alter schema $schema rename to "+pgx.Identifier{renamed}.Sanitize())
	wantLine(t, watchError(t, openStore(t, inSchema(server.URL(), renamed))), "no working trigger")
}

func TestTextsStayText(t *testing.T) {
	t.Parallel()
	const text = `'); \' "$schema" $records $1`
	for _, mode := range bothModes {
		s := openStore(t, inSchema(sharedServer(t).URL(), newSchema()+text)+mode+"&standard_conforming_strings=off")
		must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: text}))
		w := storetest.Watch(t, s)
		must(t, s.Swap(t.Context(), store.Record{Key: "id/b", Value: text}))
		if first, second := w.All.Records[0], w.Next().Records[0]; first.Value != text || second.Value != text {
			t.Errorf("the records are %+v and %+v", first, second)
		}
	}
}

func TestCreationIsLogged(t *testing.T) {
	t.Parallel()
	url := inSchema(sharedServer(t).URL(), newSchema())
	var log logBuffer
	for range 2 {
		acquire(t, openCluster(t, url, log.option()), newSchema())
	}
	if log.count("created the lease table") != 1 || (log.count(proofIsOff) == 0) != hasProof(t) {
		t.Errorf("the log is:\n%s", &log.text)
	}
}

func TestCreationCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, mode := range bothModes {
		schema := newSchema()
		s := openStore(t, inSchema(server.URL(), schema)+"&create=false"+mode)
		wantLine(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}), schema, "turned off", "highlander schema")
		if admin[int](t, server, "select count(*) from pg_namespace where nspname = $1", schema) != 0 {
			t.Error("the schema was created")
		}

		adminExec(t, server, "set role app;"+postgres.Schema(schema))
		must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	}
}

func TestAfterConnectOfThePoolIsCalled(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	owner := pgx.Identifier{schema}.Sanitize()
	adminExecIn(t, server, schema, "create role $schema role app; grant create on database app to $schema")
	settings, err := pgxpool.ParseConfig(server.URL())
	must(t, err)
	settings.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		return conn.PgConn().Exec(ctx, "set role "+owner+"; set application_name = 'mine'").Close()
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), settings)
	must(t, err)
	defer pool.Close()
	node, err := postgres.New(pool, schema, store.WithLogger(suite.Logger()))
	must(t, err)
	defer func() { _ = node.Close() }()

	acquire(t, node, "id")
	if got := admin[string](t, server, "select tableowner from pg_tables where schemaname = $1", schema); got != schema {
		t.Errorf("the table belongs to %q, want %q", got, schema)
	}
	process := node.Store().(store.DeathProver).Process()
	if n := admin[int](t, server, "select count(*) from pg_stat_activity where application_name = $1", process); n < 2 && hasProof(t) {
		t.Errorf("%d connections have the name that proves the death of the process", n)
	}
}
