package postgres_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander/store"
)

// sessionState returns all that a client can leave in a session.
func sessionState(t *testing.T, url string) string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	must(t, err)
	defer func() { _ = conn.Close(context.Background()) }()
	var state string
	must(t, conn.QueryRow(t.Context(), `select concat_ws(e'\n',
		'backend ' || pg_backend_pid(),
		(select string_agg(name || '=' || setting, e'\n' order by name) from pg_settings where name not like 'plpgsql.%'),
		(select string_agg('listen ' || c, ',') from pg_listening_channels() c),
		(select string_agg('prepared ' || statement, ',') from pg_prepared_statements),
		(select string_agg('lock ' || objid, ',') from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()))`,
		pgx.QueryExecModeSimpleProtocol).Scan(&state))
	return state
}

// With a pool of one session, the application gets the very session that the node has used.
func TestNodeLeavesNoStateInPooledSessions(t *testing.T) {
	t.Parallel()
	server := startServer(t, "default_transaction_isolation=serializable", "synchronous_commit=off")
	for _, mode := range []string{"transaction", "statement"} {
		url := startPooler(t, server, "pool_mode = "+mode, "default_pool_size = 1").URL()
		nodes := map[string]func(t *testing.T) *store.Cluster{
			"URL": func(t *testing.T) *store.Cluster { return openCluster(t, url, newSchema()) },
		}
		for _, driver := range drivers {
			nodes[driver] = func(t *testing.T) *store.Cluster { return newDBCluster(t, openDB(t, driver, url), newSchema()) }
		}

		for name, open := range nodes {
			t.Run(mode+"/"+name, func(t *testing.T) {
				before := sessionState(t, url)
				node := open(t)
				acquire(t, node, "id")
				for line := range strings.Lines(sessionState(t, url)) {
					if !strings.Contains(before, line) {
						t.Errorf("the application's session now has %s", line)
					}
				}
			})
		}
	}
}
