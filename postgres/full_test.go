package postgres_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/store"
)

func TestNodeKeepsItsConnectionWhenAFullServerStalls(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for name, open := range map[string]func(t *testing.T, url string) *store.Cluster{
		"listening": func(t *testing.T, url string) *store.Cluster { return openCluster(t, inSchema(url, newSchema())) },
		"polling": func(t *testing.T, url string) *store.Cluster {
			return openCluster(t, inSchema(url, newSchema())+"&poll=250ms")
		},
		"NewDB": func(t *testing.T, url string) *store.Cluster { return newDBCluster(t, openDB(t, url), newSchema()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := fmt.Sprint("full_", schemas.Add(1))
			adminExec(t, server, "create role "+user+" login password 'secret' in role app")
			slowserver.TestFullSQLServer(t, server.Addr,
				func(addr string) *store.Cluster {
					return open(t, "postgres://"+user+":secret@"+addr+"/app?sslmode=disable")
				},
				func() { adminExec(t, server, "alter role "+user+" connection limit 0") })
		})
	}
}

func TestNodeKeepsItsConnectionWhenAFullPoolerStalls(t *testing.T) {
	t.Parallel()
	pooler := startPooler(t, sharedServer(t))
	url := func(addr, database string) string {
		return "postgres://app:" + servers.PostgresPassword + "@" + addr + "/" + database + "?sslmode=disable"
	}
	open := func(addr string) *store.Cluster { return openCluster(t, inSchema(url(addr, "app"), newSchema())) }
	slowserver.TestFullSQLServer(t, pooler.Addr, open, func() {
		console, err := pgx.Connect(t.Context(), url(pooler.Addr, "pgbouncer"))
		must(t, err)
		must(t, console.PgConn().Exec(t.Context(), "set max_client_conn = 0").Close())
		must(t, console.Close(t.Context()))
	})
}
