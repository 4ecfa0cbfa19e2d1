package postgres_test

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// pg_stat_statements does not normalise a DO block, and evicts the application's entries when it is full.
func TestWaitsForDifferentProcessesAreOneStatement(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := sharedServer(t)
	url := role(t, server, strings.ReplaceAll(newSchema(), " ", ""), newSchema())
	user, _, _ := strings.Cut(strings.TrimPrefix(url, "postgres://"), ":")

	ctx, cancel := context.WithCancel(t.Context())
	var waits sync.WaitGroup
	defer waits.Wait()
	defer cancel()
	for range 2 {
		s := openStore(t, url)
		storetest.Watch(t, s)
		prover := s.(store.DeathProver)
		waits.Go(func() { _ = prover.AwaitDeath(ctx, prover.Process()) })
	}

	var counts []int
	eventually(t, "both wait", func() bool {
		counts = admin[[]int](t, server, "select array[count(*), count(distinct query)] from pg_stat_activity where usename = $1 and wait_event = 'advisory'", user)
		return counts[0] == 2
	})
	if counts[1] != 1 {
		t.Error("each process is awaited by a different statement")
	}
}

// A listener that does not read holds back the notification queue of the whole server.
func TestServerTimesOutAListenerButNotTheLifeConnection(t *testing.T) {
	t.Parallel()
	needProof(t)
	if runtime.GOOS != "linux" {
		t.Skip("the server has tcp_user_timeout only on Linux")
	}
	server := sharedServer(t)
	var conns sync.Map // by process ID; on a busy machine, further logins begin beside a slow one
	s := storeOfPool(t, server.URL(), func(c *pgxpool.Config) {
		c.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
			conns.Store(int(conn.PgConn().PID()), conn)
			return nil
		}
	})

	// The connections are idle while the watch reports.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var timeouts []string
	err := s.Watch(ctx, func(store.Changes) {
		defer cancel()
		life := postgres.LifeConnection(s)

		// A login that came too late has done nothing but set up its session.
		listener, _ := conns.Load(admin[int](t, server, "select pid from pg_stat_activity where application_name = $1 and pid <> $2 and query not like '%tcp_user_timeout%'",
			s.(store.DeathProver).Process(), int(life.PgConn().PID())))
		for _, conn := range []*pgx.Conn{listener.(*pgx.Conn), life} {
			var timeout string
			must(t, conn.QueryRow(ctx, "show tcp_user_timeout").Scan(&timeout))
			timeouts = append(timeouts, timeout)
		}
	})
	if got := strings.Join(timeouts, " "); got != "30000 0" {
		t.Errorf("the timeouts of the listener and the life connection are %q; the watch has ended with %v", got, err)
	}
}

func TestWaitForADeathEndsBeforeTheServerLogsIt(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := sharedServer(t)
	process := newLiving(t, server.URL()).process
	for _, test := range []struct{ slowLog, logLockWaits, deadlockTimeout, want string }{
		{"-1", "off", "1s", "3s"},
		{"-1", "on", "1s", "800ms"},
		{"1s", "off", "500ms", "800ms"},
		{"1min", "on", "2s", "1600ms"},
		{"250ms", "on", "1s", "200ms"},
		{"1d", "off", "1s", "3s"},
		{"100ms", "on", "1s", "3s"},
		{"0", "off", "1s", "3s"},
	} {
		// Shadow the lock function of pg_catalog with a function that reports lock_timeout in its error.
		schema := strings.ReplaceAll(newSchema(), " ", "")
		adminExec(t, server, "create schema "+schema+"; create function "+schema+`.pg_advisory_lock_shared(bigint) returns void
			language plpgsql as $$ begin raise 'waits for %', current_setting('lock_timeout'); end $$`)
		observer := storeOfPool(t, server.AdminURL(), func(c *pgxpool.Config) {
			c.ConnConfig.RuntimeParams = map[string]string{
				"search_path": schema + ",pg_catalog", "log_min_duration_statement": test.slowLog,
				"log_lock_waits": test.logLockWaits, "deadlock_timeout": test.deadlockTimeout,
			}
		})
		wantLine(t, observer.(store.DeathProver).AwaitDeath(t.Context(), process), "waits for "+test.want)
	}
}

func TestHandlersOfAPoolHearNothingOfTheCluster(t *testing.T) {
	t.Parallel()
	s := storeOfPool(t, sharedServer(t).URL()+"&client_min_messages=debug5", func(c *pgxpool.Config) {
		c.ConnConfig.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { t.Errorf("OnNotice gets %q", n.Message) }
		c.ConnConfig.OnPgError = func(_ *pgconn.PgConn, err *pgconn.PgError) bool {
			t.Errorf("OnPgError gets %q", err)
			return true
		}
	})
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"})) // its first statement finds no table
}
