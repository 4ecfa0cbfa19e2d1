package mysql_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/mysql"
	"highlander/store"
)

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	code := m.Run()
	if shared.server != nil {
		if err := shared.server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// shared is the server of the tests that change nothing global. Each has a table of its own.
var shared struct {
	sync.Once
	server *servers.MySQL
	err    error
}

func sharedServer(t testing.TB) *servers.MySQL {
	t.Helper()
	servers.Need(t, servers.MySQLProgram())
	shared.Do(func() { shared.server, shared.err = servers.StartMySQL() })
	must(t, shared.err)
	return shared.server
}

// startServer starts a server for one test.
func startServer(t testing.TB, args ...string) *servers.MySQL {
	t.Helper()
	servers.Need(t, servers.MySQLProgram())
	s, err := servers.StartMySQL(args...)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the server:\n%s", s.LogTail(2000))
		}
		must(t, s.Close())
	})
	return s
}

var tables atomic.Int64

// newTable returns a table name that was not used yet.
func newTable() string { return fmt.Sprintf("leases_%d", tables.Add(1)) }

// openDB opens a pool until the end of the test.
func openDB(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", dsn)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// admin runs statements as root, on one connection.
func admin(t testing.TB, server *servers.MySQL, statements ...string) {
	t.Helper()
	must(t, runAsRoot(server, statements...))
}

func runAsRoot(server *servers.MySQL, statements ...string) error {
	db, err := sql.Open("mysql", server.AdminDSN()+"?multiStatements=true")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	_, err = db.ExecContext(context.Background(), strings.Join(statements, ";"))
	return err
}

// value returns the result of a query that has one row and one column.
func value[T any](t testing.TB, db *sql.DB, query string) (result T) {
	t.Helper()
	must(t, db.QueryRowContext(t.Context(), query).Scan(&result))
	return result
}

// unclosedStore returns the store of a URL, which polls often. The caller closes it.
func unclosedStore(t testing.TB, url string, opts ...store.Option) store.Store {
	t.Helper()
	cluster, err := mysql.Open(url, testOptions(opts)...)
	must(t, err)
	return cluster.Store()
}

// openStore is unclosedStore until the end of the test.
func openStore(t testing.TB, url string, opts ...store.Option) store.Store {
	t.Helper()
	s := unclosedStore(t, url, opts...)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// poolStore returns a store on a pool of the application, until the end of the test.
func poolStore(t testing.TB, db *sql.DB, table string, opts ...store.Option) store.Store {
	t.Helper()
	cluster, err := mysql.New(db, table, testOptions(opts)...)
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Store().Close()) })
	return cluster.Store()
}

func testOptions(opts []store.Option) []store.Option {
	return append([]store.Option{store.WithLogger(suite.Logger()), store.WithPollInterval(20 * time.Millisecond)}, opts...)
}

// openNode returns the cluster of a URL, until the end of the test.
func openNode(t *testing.T, url string, opts ...store.Option) *store.Cluster {
	t.Helper()
	cluster, err := mysql.Open(url, append([]store.Option{store.WithLogger(suite.Logger())}, opts...)...)
	must(t, err)
	t.Cleanup(func() { _ = cluster.Close() }) // the server may be gone
	return cluster
}

// acquire waits for a lease.
func acquire(t *testing.T, cluster *store.Cluster, id string) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	lease, err := cluster.Acquire(ctx, id, highlander.AcquireOptions{})
	must(t, err)
	return lease
}

// patience is a safety net: no step is expected to need a noticeable part of it.
const patience = 60 * time.Second

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for began := time.Now(); !is(); time.Sleep(5*time.Millisecond + min(time.Since(began)/10, 50*time.Millisecond)) {
		if time.Since(began) > patience {
			t.Fatalf("it did not happen within %v that %s", patience, what)
		}
	}
}

var must = suite.Must
