package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
)

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	if url := os.Getenv(processEnv); url != "" {
		runProcess(url)
		return
	}
	code := m.Run()
	if shared.server != nil {
		if err := shared.server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// shared is the server of the tests that do nothing to it: each has a schema of its own.
var shared struct {
	sync.Once
	server *servers.Postgres
	err    error
}

func sharedServer(t testing.TB) *servers.Postgres {
	t.Helper()
	servers.Need(t, "postgres")
	shared.Do(func() { shared.server, shared.err = servers.StartPostgres() })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.server
}

// startServer starts a server for one test, which may do to it what it likes.
func startServer(t *testing.T, settings ...string) *servers.Postgres {
	t.Helper()
	servers.Need(t, "postgres")
	s, err := servers.StartPostgres(settings...)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the server:\n%s", s.LogTail(8000))
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// startPooler starts a PgBouncer for one test, by default in transaction mode.
func startPooler(t *testing.T, server *servers.Postgres, settings ...string) *servers.PgBouncer {
	t.Helper()
	servers.Need(t, "pgbouncer")
	p, err := servers.StartPgBouncer(server, settings...)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the pooler:\n%s", p.LogTail(4000))
		}
		must(t, p.Close())
	})
	return p
}

// inSchema returns a URL with a schema.
func inSchema(at, schema string) string { return at + "&schema=" + url.QueryEscape(schema) }

// openCluster opens a node, and closes it at the end of the test.
func openCluster(t *testing.T, url string, opts ...store.Option) *store.Cluster {
	t.Helper()
	c, err := postgres.Open(url, append([]store.Option{store.WithLogger(suite.Logger())}, opts...)...)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func acquire(t *testing.T, c *store.Cluster, id string) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	lease, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	must(t, err)
	return lease
}

// watchError returns the error with which a Watch fails before it has reported anything.
func watchError(t *testing.T, s store.Store) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return s.Watch(ctx, func(c store.Changes) {
		t.Errorf("the Watch reports %+v", c)
		cancel()
	})
}

// wantLine checks that an error is one line with all the given texts, and without the password.
func wantLine(t *testing.T, err error, texts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error; want one with %q", texts)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("the error %q lacks %q", err, text)
		}
	}
	if strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), servers.PostgresPassword) {
		t.Errorf("the error %q has several lines or shows the password", err)
	}
}

// logBuffer collects a log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) option() store.Option {
	return store.WithLogger(async.AtOnce(slog.New(slog.NewTextHandler(l, nil))))
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// admin has the superuser ask for something.
func admin[T any](t *testing.T, server *servers.Postgres, sql string, args ...any) (answer T) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server.AdminURL())
	must(t, err)
	defer conn.Close(t.Context())
	must(t, conn.QueryRow(t.Context(), sql, args...).Scan(&answer))
	return answer
}

// adminExec has the superuser do something.
func adminExec(t *testing.T, server *servers.Postgres, sql string) {
	t.Helper()
	conn, err := pgx.Connect(context.Background(), server.AdminURL())
	must(t, err)
	defer conn.Close(context.Background())
	must(t, conn.PgConn().Exec(context.Background(), sql).Close())
}

// patience is a safety net: no step is expected to need a noticeable part of it.
const patience = time.Minute

// eventually polls ever less often, since each call of admin starts a process.
func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for began := time.Now(); !is(); time.Sleep(2*time.Millisecond + min(time.Since(began)/10, 50*time.Millisecond)) {
		if time.Since(began) > patience {
			t.Fatalf("it did not happen within %v that %s", patience, what)
		}
	}
}

var schemas atomic.Int64

// newSchema returns the name of a schema that was not used yet.
func newSchema() string { return fmt.Sprintf("test %d", schemas.Add(1)) }

var must = suite.Must
