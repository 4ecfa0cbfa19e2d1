package postgres_test

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
)

const backupWarning = "pg_dump fails"

// The roles "backup", "Night Shift" and, through it, "member" can dump the database. Each of the
// others lacks one thing.
const backupRoles = `
create role backup login bypassrls; create role "Night Shift" bypassrls; create role member login bypassrls in role "Night Shift";
create role stranger login bypassrls; create role no_sequence login bypassrls; create role no_schema login bypassrls;
create role no_rows login; create role no_login bypassrls; create role no_connect login bypassrls;
revoke connect on database app from public;
grant connect on database app to backup, "Night Shift", stranger, no_sequence, no_schema, no_rows, no_login;
set role app;
create schema shop;
create table shop.orders (id serial);
alter table shop.orders enable row level security;
grant usage on schema shop to backup, "Night Shift", no_sequence, no_rows, no_login, no_connect;
grant select on shop.orders to backup, "Night Shift", no_sequence, no_schema, no_rows, no_login, no_connect;
grant select on shop.orders_id_seq to backup, "Night Shift", no_schema, no_rows, no_login, no_connect`

// grants lists what roles other than the owner were granted on a schema and its table.
func grants(t *testing.T, server *servers.Postgres, schema string) string {
	t.Helper()
	return admin[string](t, server, `select coalesce(string_agg(g, ', ' order by g collate "C"), '') from (
		select grantee::regrole || ' ' || privilege_type from pg_namespace n join pg_class c on relnamespace = n.oid and relname = 'records',
			aclexplode(nullif(nspacl || relacl, '{}')) where nspname = $1 and grantee not in (nspowner, relowner)) found(g)`, schema)
}

func TestRolesThatCouldDumpStillCan(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	needClients(t, server)
	dump := func(role string) error {
		return exec.CommandContext(t.Context(), "pg_dump", "--role", role, server.AdminURL()).Run()
	}
	start := func(schema string) *logBuffer {
		log := new(logBuffer)
		s := openStore(t, inSchema(server.URL(), schema), log.option())
		for _, key := range []string{"id/a", "id/b"} {
			must(t, s.Swap(t.Context(), store.Record{Key: key, Value: "1"}))
		}
		return log
	}
	wantGrants := func(schema, want string) {
		t.Helper()
		if got := grants(t, server, schema); got != want {
			t.Errorf("schema %s has the grants %q, want %q", schema, got, want)
		}
	}

	// In an empty database every role could dump.
	adminExec(t, server, "create role anybody login; create role reader login; alter default privileges for role app in schema public grant select on tables to reader")
	start("empty")
	wantGrants("empty", "reader SELECT, reader USAGE")
	adminExec(t, server, "drop schema empty cascade;"+backupRoles)
	must(t, dump("backup"))

	const readers = `"Night Shift" SELECT, "Night Shift" USAGE, backup SELECT, backup USAGE`
	const odd = `by $grant$ 'hand' %s`
	const undo = `revoke select on first.records from "Night Shift", backup; revoke usage on schema first from "Night Shift", backup;`
	granted := "roles=" + strconv.Quote(`"Night Shift", backup`) + " undo=" + strconv.Quote(undo)
	if log := start("first"); log.count(backupWarning) != 0 || log.count(granted) != 1 {
		t.Errorf("the log is:\n%s", &log.text)
	}
	adminExec(t, server, "set role app;"+postgres.Schema(odd))
	wantGrants("first", readers)
	wantGrants(odd, readers)
	must(t, dump("backup"))
	must(t, dump("member"))

	for _, test := range []struct{ schema, prepare, roles, wantGrants string }{
		{"admins", "create schema admins; grant usage, create on schema admins to app", `"Night Shift", backup`, `"Night Shift" SELECT, backup SELECT`},
		{"shared", "create schema shared authorization app; create function shared.f() returns int return 1", `"Night Shift", backup`, `"Night Shift" SELECT, backup SELECT`},
	} {
		adminExec(t, server, test.prepare)
		log := start(test.schema)
		wantGrants(test.schema, test.wantGrants)
		statement := strings.NewReplacer("S", test.schema, "R", test.roles).Replace("grant usage on schema S to R; grant select on S.records to R;")
		if log.count(backupWarning) != 1 || log.count(strconv.Quote(statement)) != 1 {
			t.Errorf("want one warning with %s; the log is:\n%s", statement, &log.text)
		}
		if test.schema == "shared" && log.count("revoke usage") != 0 {
			t.Errorf("the log suggests revoking a right on the application's schema:\n%s", &log.text)
		}
		if dump("backup") == nil {
			t.Errorf("schema %s: the dump works despite the warning", test.schema)
		}
		adminExec(t, server, statement)
		must(t, dump("backup"))
	}

	// A later node neither repeats a grant that was undone, nor asks for it.
	adminExec(t, server, undo)
	if log := start("first"); log.count("pg_dump") != 0 {
		t.Errorf("the log is:\n%s", &log.text)
	}
	wantGrants("first", "")
}

// The driver closes a connection whose statement is cancelled.
func TestCancelledCheckOfBackupsDoesNotFailTheNextWrite(t *testing.T) {
	t.Parallel()
	var traffic traffic
	s := traffic.open(t, sharedServer(t).URL(), newSchema(), true)
	traffic.stallWritesOf("found(roles)")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.Swap(ctx, store.Record{Key: "id/a", Value: "1"}) }()
	eventually(t, "the check hangs", traffic.stalled.Load)
	cancel()
	<-ended
	must(t, s.Swap(t.Context(), store.Record{Key: "id/b", Value: "1"}))
}
