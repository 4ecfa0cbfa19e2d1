package postgres_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

func TestStoreBehindAPooler(t *testing.T) {
	t.Parallel()
	url := inSchema(startPooler(t, sharedServer(t)).URL(), newSchema()) + "&poll=10ms&ttl=10m"
	storetest.TestStore(t, func(t *testing.T) store.Store { return openStore(t, url) })
}

func TestPooledAndDirectNodesFormOneCluster(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	pooler := startPooler(t, server)
	var log logBuffer
	nodes := []*store.Cluster{
		openCluster(t, inSchema(pooler.URL(), schema)+"&ttl=10m", log.option()),
		openCluster(t, inSchema(server.URL(), schema)+"&ttl=10m"),
		newDBCluster(t, openDB(t, pooler.URL()), schema),
	}

	held := acquire(t, nodes[0], "id")
	for i := range nodes {
		holder, next := nodes[i], nodes[(i+1)%len(nodes)]
		acquired := make(chan highlander.Lease, 1)
		go func() {
			lease, _ := next.Acquire(t.Context(), "id", highlander.AcquireOptions{})
			acquired <- lease
		}()
		eventually(t, "the holder knows its heir", func() bool {
			h, _ := holder.Lookup(t.Context(), "id")
			return h.Node == holder.Node() && h.Next == next.Node()
		})
		if len(acquired) > 0 {
			t.Fatal("two nodes hold the id")
		}

		token := held.Token()
		must(t, held.Release(t.Context()))
		eventually(t, "the heir has the id", func() bool { return len(acquired) > 0 })
		if held = <-acquired; held.Token() <= token {
			t.Errorf("token %d follows %d", held.Token(), token)
		}
	}
	if log.count("connected through a pooler") != 1 || log.count(proofIsOff) != 1 {
		t.Errorf("the log does not say once that the node polls, without proof of death:\n%s", &log.text)
	}
}

// repoint has a pooler lead to another server, while its clients stay connected.
func repoint(t *testing.T, pooler *servers.PgBouncer, server *servers.Postgres) {
	t.Helper()
	must(t, pooler.Repoint(server))
	console, err := pgx.Connect(t.Context(), strings.Replace(pooler.URL(), "/app?", "/pgbouncer?", 1))
	must(t, err)
	defer func() { _ = console.Close(context.Background()) }()
	for _, command := range []string{"reload", "wait_close"} {
		must(t, console.PgConn().Exec(t.Context(), command).Close())
	}
}

func TestFailOverBehindAPoolerIsNoticed(t *testing.T) {
	t.Parallel()
	first, second, schema := sharedServer(t), startServer(t), newSchema()
	for _, server := range []*servers.Postgres{first, second} {
		must(t, openStore(t, inSchema(server.URL(), schema)).Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	}
	pooler := startPooler(t, first)
	url := inSchema(pooler.URL(), schema) + "&poll=10ms&ttl=10m"
	reader, writer := openStore(t, url), openStore(t, url)
	storetest.First(t, reader)
	storetest.First(t, writer)

	// No Watch runs meanwhile: the pooler could refuse one of its reads, which would end it.
	repoint(t, pooler, second)
	w := storetest.Watch(t, reader)
	if told := w.All; !told.Forgot {
		t.Errorf("on another server, the Watch reports %+v", told)
	}

	// No revision protects the creation of a record.
	must(t, writer.Swap(t.Context(), store.Record{Key: "id/b", Value: "meant for the first server"}))
	if all := storetest.First(t, writer); !all.Forgot || len(all.Records) != 1 {
		t.Errorf("after a write that was meant for another server, a Watch reports %+v", all)
	}
	must(t, writer.Swap(t.Context(), store.Record{Key: "id/b", Value: "new"}))
	if told := w.Next(); len(told.Records) != 1 || told.Records[0].Value != "new" {
		t.Errorf("after a write to the new server, the Watch reports %+v", told)
	}
}

func TestPoolerThatRefusesASettingIsExplained(t *testing.T) {
	t.Parallel()
	url := startPooler(t, sharedServer(t)).URL() + "&work_mem=1MB"
	wantLine(t, watchError(t, openStore(t, url)), "work_mem", "ignore_startup_parameters")
}
