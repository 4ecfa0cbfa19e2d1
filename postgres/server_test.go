package postgres_test

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// openStore returns a store with a long TTL, because its logins and statements time out after a part of it.
func openStore(t *testing.T, url string, opts ...store.Option) store.Store {
	t.Helper()
	return openCluster(t, url, append([]store.Option{store.WithTTL(10 * time.Minute)}, opts...)...).Store()
}

// failOver has a server crash, and go on as one that was promoted does: on a timeline of
// its own.
func failOver(t *testing.T, server *servers.Postgres) {
	t.Helper()
	data := admin[string](t, server, "show data_directory")
	must(t, server.Crash())
	must(t, os.WriteFile(filepath.Join(data, "recovery.signal"), nil, 0o600))
	must(t, server.Start())
}

func TestFailOverMayHaveForgottenWrites(t *testing.T) {
	t.Parallel()
	server := startServer(t, "restore_command=false", "hot_standby=off")
	s := openStore(t, server.URL())
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	w := storetest.Watch(t, s)
	if w.All.Forgot || len(w.All.Records) != 1 {
		t.Fatalf("the first Watch tells %+v", w.All)
	}
	old := w.All.Records[0]

	must(t, server.Restart())
	w = w.Again()
	restarted := w.All
	if !restarted.All || restarted.Forgot || len(restarted.Records) != 1 {
		t.Errorf("after a restart, a Watch tells %+v", restarted)
	}

	failOver(t, server)
	w = w.Again()
	promoted := w.All
	if !promoted.All || !promoted.Forgot || len(promoted.Records) != 1 {
		t.Errorf("after a fail-over, a Watch tells %+v", promoted)
	}

	// What was known of the old server changes nothing on the new one.
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Revision: old.Revision, Value: "2"}))
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Revision: restarted.Records[0].Revision, Value: "3"}))
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Revision: promoted.Records[0].Revision, Value: "4"}))
	if got := w.Next().Records[0]; got.Value != "4" {
		t.Errorf("a record was changed by its revision on another server: %+v", got)
	}
}

// The Watch began when there was no table yet, as with the first deployment.
func TestFailOverMayHaveForgottenTheFirstWrites(t *testing.T) {
	t.Parallel()
	server := startServer(t, "restore_command=false", "hot_standby=off")
	s := openStore(t, server.URL())
	w := storetest.Watch(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	for len(w.Next().Records) == 0 { // the table is made first
	}
	failOver(t, server)
	if promoted := w.Again().All; !promoted.All || !promoted.Forgot {
		t.Errorf("after a fail-over, a Watch tells %+v", promoted)
	}
}

func TestRestartCountsAsFailOverWhereTheServerHidesItsTimeline(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "revoke execute on function pg_control_system() from public")
	for _, mode := range bothModes {
		s := openStore(t, server.URL()+mode)
		w := storetest.Watch(t, s)
		must(t, server.Restart())
		if restarted := w.Again().All; !restarted.Forgot {
			t.Errorf("%q: the server may be another one, and Forgot is false", mode)
		}
	}
}

// A primary that hangs is the first of two hosts, and takes connections still.
func TestSilentHostDoesNotKeepFromTheOther(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	hosts := silent.Addr().String() + "," + server.Addr
	storetest.First(t, openStore(t, strings.Replace(server.URL(), server.Addr, hosts, 1)+"&connect_timeout=60&schema="+url.QueryEscape(newSchema())))
}

// role makes a user that may do nothing but connect, and returns its URL.
func role(t *testing.T, server *servers.Postgres, name, schema string) string {
	t.Helper()
	adminExec(t, server, fmt.Sprintf("create role %s login password '%s'", name, servers.PostgresPassword))
	return strings.Replace(server.URL(), servers.PostgresUser+":", name+":", 1) + "&schema=" + url.QueryEscape(schema)
}

func TestRightsThatAreNeeded(t *testing.T) {
	t.Parallel()
	server, schema := startServer(t), `od"d 'schema`
	poor := openStore(t, role(t, server, "poor", schema))
	err := poor.Swap(t.Context(), store.Record{Key: "id/a", Value: "x"})
	if err == nil || !strings.Contains(err.Error(), "highlander schema") || strings.Count(err.Error(), "docs/clusters/postgres.md") != 1 || strings.Contains(err.Error(), "\n") {
		t.Errorf("without rights, the error is %v; want a line that says what to do", err)
	}

	// As docs/clusters/postgres.md has it.
	adminExec(t, server, postgres.Schema(schema))
	adminExec(t, server, `grant usage on schema "od""d 'schema" to poor; grant select, insert, update, delete on all tables in schema "od""d 'schema" to poor`)
	must(t, poor.Swap(t.Context(), store.Record{Key: "id/a", Value: "x"}))

	reader := openStore(t, role(t, server, "reader", schema))
	adminExec(t, server, `grant usage on schema "od""d 'schema" to reader; grant select on all tables in schema "od""d 'schema" to reader`)
	if all := storetest.First(t, reader); len(all.Records) != 1 {
		t.Errorf("who may only read sees %+v", all)
	}
}

// Functions that precede pg_catalog in the search path answer as PostgreSQL 12 does.
func TestOldServerIsNamed(t *testing.T) {
	t.Parallel()
	server, old := sharedServer(t), strings.ReplaceAll(newSchema(), " ", "")
	adminExecIn(t, server, old, `set role app; create schema $schema;
		create function $schema.current_setting(text) returns text
			return case $1 when 'server_version' then '12.22' when 'server_version_num' then '120022' else pg_catalog.current_setting($1) end;
		create function $schema.set_config(text, text, boolean) returns text language plpgsql as 'begin raise undefined_object; end'`)
	url := server.URL() + "&search_path=" + old + ",pg_catalog"

	wantLine(t, watchError(t, openStore(t, url)), "the server is PostgreSQL", "14 or later")
	wantLine(t, watchError(t, newDBCluster(t, openDB(t, url), old).Store()), "PostgreSQL 12.22", "14 or later")
}

func TestWhoOnlyWatchesMakesNothing(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	if all := storetest.First(t, openStore(t, server.URL()+"&schema="+url.QueryEscape(schema))); !all.All || len(all.Records) > 0 {
		t.Errorf("where there is no table, a Watch tells %+v", all)
	}
	if admin[int](t, server, "select count(*) from pg_namespace where nspname = $1", schema) != 0 {
		t.Error("it has made the schema")
	}
}

// With this TTL, no timeout replaces the watch.
func TestNodeLeavesASessionThatIsReadOnly(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "set role app;"+postgres.Schema(""))
	adminExec(t, server, "alter role app set default_transaction_read_only = on")
	var log logBuffer
	node := openCluster(t, server.URL()+"&ttl=10m", log.option())
	_, err := node.Holders(t.Context())
	must(t, err)

	acquired := wait(t, node, "id")
	eventually(t, "a write is refused", func() bool { return log.count("read-only") > 0 })
	adminExec(t, server, "alter role app reset default_transaction_read_only")
	eventually(t, "the node has the lease", func() bool { return len(acquired) > 0 })
}
