package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"highlander"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
)

// drivers are lib/pq and pgx.
var drivers = []string{"postgres", "pgx"}

var must = suite.Must

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	m.Run()
}

func startServer(t *testing.T, settings ...string) *servers.Postgres {
	t.Helper()
	servers.Need(t, "postgres")
	server, err := servers.StartPostgres(settings...)
	must(t, err)
	closeAtEnd(t, server.Process)
	return server
}

func startPooler(t *testing.T, server *servers.Postgres, settings ...string) *servers.PgBouncer {
	t.Helper()
	servers.Need(t, "pgbouncer")
	pooler, err := servers.StartPgBouncer(server, settings...)
	must(t, err)
	closeAtEnd(t, pooler.Process)
	return pooler
}

func closeAtEnd(t *testing.T, server *servers.Process) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of a server:\n%s", server.LogTail(4000))
		}
		must(t, server.Close())
	})
}

func openDB(t *testing.T, driver, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, url)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func newDBCluster(t *testing.T, db *sql.DB, schema string) *store.Cluster {
	t.Helper()
	c, err := postgres.NewDB(db, schema, store.WithLogger(suite.Logger()), store.WithTTL(10*time.Minute), store.WithPollInterval(10*time.Millisecond))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func openCluster(t *testing.T, url, schema string) *store.Cluster {
	t.Helper()
	c, err := postgres.Open(url+"&ttl=10m&schema="+schema, store.WithLogger(suite.Logger()))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func acquire(t *testing.T, c *store.Cluster, id string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	_, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	must(t, err)
}

// count runs a query for a number as the superuser.
func count(t *testing.T, server *servers.Postgres, query string, args ...any) (n int) {
	t.Helper()
	db := openDB(t, "pgx", server.AdminURL())
	must(t, errors.Join(db.QueryRowContext(t.Context(), query, args...).Scan(&n), db.Close()))
	return n
}

// adminExec runs a statement as the superuser.
func adminExec(t *testing.T, server *servers.Postgres, statement string) {
	t.Helper()
	db := openDB(t, "pgx", server.AdminURL())
	_, err := db.ExecContext(t.Context(), statement)
	must(t, errors.Join(err, db.Close()))
}

func eventually(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(suite.Timeout); !isTrue(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("it did not happen within %v that %s", suite.Timeout, what)
		}
	}
}

var schemas atomic.Int64

func newSchema() string { return fmt.Sprint("test", schemas.Add(1)) }
