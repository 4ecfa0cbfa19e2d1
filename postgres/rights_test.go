package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// wantWritesReported checks that a watch reports the writes of another session, and not its forgeries.
func wantWritesReported(t *testing.T, server *servers.Postgres, w *storetest.Watching) {
	t.Helper()
	role(t, server, "nobody", "")
	forger, writer := logIn(t, server, "nobody"), logIn(t, server, servers.PostgresUser)
	for i := range 3 {
		_, err := forger.Exec(t.Context(), "select pg_notify('highlander.records', pg_current_xact_id() || ' id/forged 1.1 false')")
		must(t, err)
		key := fmt.Sprint("id/", i)
		_, err = writer.Exec(t.Context(), "insert into highlander.records values ($1, 'true')", key)
		must(t, err)
		if got := w.Next(); got.All || len(got.Records) != 1 || got.Records[0].Key != key {
			t.Fatalf("the watch reports %+v, want only %s", got, key)
		}
	}
}

func wantLogged(t *testing.T, server *servers.Postgres, text string, want int) {
	t.Helper()
	if got := strings.Count(server.LogTail(1<<20), text); got != want {
		t.Errorf("the server has logged %q %d times, want %d", text, got, want)
	}
}

// Vault drops a login when its credentials expire.
func TestWatchOutlivesItsLogin(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	url := role(t, server, "leased", postgres.DefaultSchema)
	adminExec(t, server, "grant app to leased; alter role leased set role app; set role app;"+postgres.Schema(""))
	w := storetest.Watch(t, openStore(t, url))

	adminExec(t, server, "drop role leased")
	wantWritesReported(t, server, w)
	wantLogged(t, server, "invalid role OID", 0)
}

func TestNodeNeedsNoRightToSeeOtherSessions(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "revoke all on pg_stat_activity from public; revoke all on function pg_stat_get_backend_idset from public")
	s := openStore(t, server.URL())
	storetest.First(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))

	wantWritesReported(t, server, storetest.Watch(t, s))
	wantLogged(t, server, "permission denied for view pg_stat_activity", 1)
	wantLogged(t, server, "permission denied for function pg_stat_get_backend_idset", 1)
}

func TestRefusedProofOfDeathIsNotRepeated(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := startServer(t)
	adminExec(t, server, "revoke all on pg_stat_activity from public")
	acquire(t, openCluster(t, server.URL(), store.WithTTL(store.DefaultTTL)), "a")
	var log logBuffer
	acquire(t, openCluster(t, server.URL(), store.WithTTL(store.DefaultTTL), log.option()), "b")
	eventually(t, "the proof is refused", func() bool { return log.count("may not prove") > 0 })

	renewals := storetest.Watch(t, openStore(t, server.URL()))
	for range 8 {
		renewals.Next()
	}
	if n := log.count("may not prove"); n != 1 {
		t.Errorf("the node has asked %d times", n)
	}
}
