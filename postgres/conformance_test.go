package postgres_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	server := startServer(t)
	testCluster(t, server, server.Addr, nil)
}

func TestClusterBehindAPooler(t *testing.T) {
	server := startServer(t)
	faults := []string{"a short restart", "the server hangs", "the table is dropped"} // each takes seconds
	testCluster(t, server, startPooler(t, server).Addr, faults, store.WithPollInterval(50*time.Millisecond))
}

// testCluster runs the conformance suite with nodes that reach the server at addr. It is limited to
// the named faults, if there are any.
func testCluster(t *testing.T, server *servers.Postgres, addr string, faults []string, common ...store.Option) {
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		schema := newSchema()
		f := netproxy.Fixture(t, server, addr, 2500*time.Millisecond, func(addr string, options ...store.Option) (*store.Cluster, error) {
			pool, err := pgxpool.New(t.Context(), strings.Replace(server.URL(), server.Addr, addr, 1))
			must(t, err)
			defer pool.Close() // the cluster needs its settings alone
			return postgres.New(pool, schema, append(options, common...)...)
		})
		const endSessions = `select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'`
		deny := func(t *testing.T, _ highlander.Cluster, _ string) (allow func()) {
			adminExec(t, server, `alter role app password 'changed'`)
			adminExec(t, server, endSessions)
			return func() { adminExec(t, server, `alter role app password 'secret'`) }
		}
		harm := func(name, sql string) highlandertest.Fault {
			return highlandertest.Fault{Name: name, Do: func(t *testing.T, _ highlander.Cluster, id string) func() {
				adminExec(t, server, strings.NewReplacer("$schema", pgx.Identifier{schema}.Sanitize(), "$id", id).Replace(sql))
				return func() {}
			}}
		}
		f.Faults = append(f.Faults,
			highlandertest.Fault{Name: "the credentials are denied", Do: deny},
			harm("all sessions are terminated", endSessions),
		)
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL,
			harm("its record is deleted", `delete from $schema.records where key = 'id/$id'`),
			harm("the table is dropped", `drop schema $schema cascade`),
		)...)
		if faults != nil {
			f.Faults = slices.DeleteFunc(f.Faults, func(f highlandertest.Fault) bool { return !slices.Contains(faults, f.Name) })
		}
		return f
	})
}
