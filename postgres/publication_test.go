package postgres_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander/postgres"
	"highlander/store"
)

const haltsReplication = "could halt logical replication"

func TestFirstStartDoesNotHaltLogicalReplication(t *testing.T) {
	t.Parallel()
	publisher, subscriber := startServer(t, "wal_level=logical"), startServer(t)
	adminExec(t, publisher, "create table orders (id int primary key); create publication everything for all tables")
	adminExec(t, subscriber, "create table orders (id int primary key)")
	adminExec(t, subscriber, "create subscription reports connection '"+publisher.AdminURL()+"' publication everything")
	replicate := func(id int) {
		t.Helper()
		adminExec(t, publisher, fmt.Sprintf("insert into orders values (%d)", id))
		eventually(t, "the subscriber has the order", func() bool { return admin[int](t, subscriber, "select count(*) from orders") == id })
	}

	var log logBuffer
	leased := wait(t, openCluster(t, publisher.URL(), log.option()), "id")
	eventually(t, "the node refuses or creates the table", func() bool { return log.count(haltsReplication)+log.count("created") > 0 })
	if log.count("publication everything, slot ") == 0 || log.count("created") > 0 {
		t.Fatalf("the log is:\n%s", &log.text)
	}
	replicate(1)

	adminExec(t, subscriber, postgres.Schema(""))
	adminExec(t, publisher, "set role app;"+postgres.Schema(""))
	eventually(t, "the waiting node has the lease", func() bool { return len(leased) > 0 })
	replicate(2)
}

func TestTableIsCreatedUnlessASubscriberMayLackIt(t *testing.T) {
	t.Parallel()
	server := startServer(t, "wal_level=logical")
	write := func(s store.Store) error { return s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}) }
	check := func(situation, schema string, isRefused bool) {
		t.Run(situation, func(t *testing.T) {
			for _, mode := range bothModes {
				if err := write(openStore(t, inSchema(server.URL(), schema)+mode)); isRefused {
					wantLine(t, err, haltsReplication, "highlander schema")
				} else {
					must(t, err)
				}
			}
			if exists := admin[bool](t, server, "select to_regclass($1) is not null", pgx.Identifier{schema, "records"}.Sanitize()); exists == isRefused {
				t.Errorf("the table exists: %v", exists)
			}
		})
	}

	adminExec(t, server, "create publication everything for all tables")
	check("a publication without a slot", newSchema(), false)
	adminExec(t, server, "select pg_create_physical_replication_slot('standby', true)")
	check("the slot of a standby", newSchema(), false)
	existing := newSchema()
	running := openStore(t, inSchema(server.URL(), existing))
	postgres.SetRecreateDelay(running, 0)
	must(t, write(running))

	adminExec(t, server, "select pg_create_logical_replication_slot('reports', 'pgoutput')")
	check("a subscriber", newSchema(), true)
	check("an existing table", existing, false)
	adminExecIn(t, server, existing, "drop schema $schema cascade")
	wantLine(t, write(running), haltsReplication)

	adminExec(t, server, "revoke select on pg_replication_slots from public")
	check("hidden slots", newSchema(), true)
	adminExec(t, server, "drop publication everything")
	check("hidden slots without a publication", newSchema(), false)

	if admin[int](t, server, "select current_setting('server_version_num')::int") >= 150000 {
		published := newSchema()
		adminExecIn(t, server, published, "create schema $schema authorization app; create publication part for tables in schema $schema")
		check("a publication of the schema", published, true)
		check("a publication of another schema", newSchema(), false)
	}
}
