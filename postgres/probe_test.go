package postgres_test

import (
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/postgres"
	"highlander/store"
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
