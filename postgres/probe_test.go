package postgres_test

import (
	"os"
	"strings"
	"testing"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	old, next := startServer(t), sharedServer(t)
	for name, open := range map[string]func(url, schema string) (*store.Cluster, error){
		"listening": func(url, schema string) (*store.Cluster, error) { return postgres.Open(inSchema(url, schema)) },
		"polling": func(url, schema string) (*store.Cluster, error) {
			return postgres.Open(inSchema(url, schema) + "&poll=250ms")
		},
		"shared": func(url, schema string) (*store.Cluster, error) { return postgres.NewDB(openDB(t, url), schema) },
	} {
		t.Run(name, func(t *testing.T) {
			user, schema := "probe_"+name, newSchema()
			for _, server := range []*servers.Postgres{old, next} {
				adminExec(t, server, "drop role if exists "+user+"; create role "+user+" login password 'secret' in role app; alter role "+user+" set role app")
			}
			slowserver.Pair{
				Old: old.Addr, New: next.Addr,
				Open: func(addr string) store.Store {
					cluster, err := open("postgres://"+user+":secret@"+addr+"/app?sslmode=disable", schema)
					must(t, err)
					return cluster.Store()
				},
				MakeReadOnly: func() { adminExec(t, old, "alter role "+user+" set default_transaction_read_only = on") },
				RejectLogins: func() { adminExec(t, old, "alter role "+user+" valid until '2000-01-01'") },
			}.TestProbes(t)
		})
	}
}

// probe makes one probe, without a move.
func probe(t *testing.T, s store.Store) (answer hooks.Answer, err error) {
	err = s.(hooks.Prober).Probe(t.Context(), func(a hooks.Answer) bool { answer = a; return false })
	return answer, err
}

// Without sslmode, pgx tries again without TLS, which pg_hba.conf refuses.
func TestStandbyThatRequiresTLSDoesNotEndTheProbes(t *testing.T) {
	t.Parallel()
	server := startTLSServer(t, "hostssl all app all scram-sha-256")
	must(t, os.WriteFile(server.File("data/standby.signal"), nil, 0o600))
	must(t, server.Restart())

	_, err := probe(t, openStore(t, strings.TrimSuffix(server.URL(), "?sslmode=disable")))
	wantLine(t, err, "standby", "28000", "connect to the primary")
	if servererr.IsDenied(err) {
		t.Errorf("the error %q counts as a wrong password", err)
	}
}

func TestProbeIdentifiesAServerThatHidesItsTimeline(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	s := openStore(t, server.URL())
	must(t, s.Swap(t.Context(), store.Record{Key: store.SessionPrefix + "a", Value: "1"}))
	storetest.First(t, s)

	adminExec(t, server, "revoke execute on function pg_current_wal_lsn from public")
	answer, err := probe(t, s)
	must(t, err)
	storetest.First(t, s)
	if want := s.(hooks.Prober).Server(); answer.Server != want || len(answer.Sessions) != 1 {
		t.Errorf("got %+v, want the server %q and one session", answer, want)
	}
}
