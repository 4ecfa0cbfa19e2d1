package guides

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/lib/pq"
	goredis "github.com/redis/go-redis/v9"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/redis"
	"highlander/store"
)

func TestSwitchOnPostgres(t *testing.T) {
	servers.Need(t, "postgres")
	server, err := servers.StartPostgres()
	suite.Must(t, err)
	t.Cleanup(func() { suite.Must(t, server.Close()) })

	t.Run("URL", func(t *testing.T) { checkURL(t, server.URL()) })
	t.Run("sql.DB", func(t *testing.T) { checkSQLDB(t, server) })
	t.Run("pgxpool", func(t *testing.T) { checkPgxPool(t, server) })
	t.Run("old lock", func(t *testing.T) { checkOldLock(t, server) })
	t.Run("lost old lock", func(t *testing.T) { checkLostOldLock(t, server) })
	t.Run("tokens", func(t *testing.T) { checkTokens(t, server) }) // last, as it changes the password
}

func checkURL(t *testing.T, databaseURL string) {
	ctx := t.Context()
	cluster, err := highlander.Open(ctx, databaseURL)
	suite.Must(t, err)
	defer func() { suite.Must(t, cluster.Close()) }()
	other, err := openCluster(ctx, "postgres", databaseURL)
	suite.Must(t, err)
	defer func() { suite.Must(t, other.Close()) }()

	checkTryLock(t, cluster, other)
}

func checkSQLDB(t *testing.T, server *servers.Postgres) {
	connector, err := pq.NewConnector(server.URL() + "&connect_timeout=5")
	suite.Must(t, err)
	db := sql.OpenDB(connector)
	defer func() { suite.Must(t, db.Close()) }()

	checkReplicas(t, func() (*store.Cluster, error) {
		cluster, err := postgres.NewDB(db, postgres.DefaultSchema)
		return cluster, err
	})
	suite.Must(t, db.PingContext(t.Context()))
}

func checkPgxPool(t *testing.T, server *servers.Postgres) {
	pool, err := pgxpool.New(t.Context(), server.URL())
	suite.Must(t, err)
	defer pool.Close()

	checkReplicas(t, func() (*store.Cluster, error) {
		cluster, err := postgres.New(pool, postgres.DefaultSchema)
		return cluster, err
	})
	suite.Must(t, pool.Ping(t.Context()))
}

func withOldLock(pool *pgxpool.Pool, key int64, work highlander.ServiceFunc) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		pooled, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		conn := pooled.Hijack()
		defer func() { _ = conn.Close(ctx) }() // releases the lock
		if _, err := conn.Exec(ctx, "select pg_advisory_lock($1)", key); err != nil {
			return err
		}

		locked, cancel := context.WithCancelCause(ctx)
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer cancel(nil)
		watcher.Go(func() {
			_, err := conn.WaitForNotification(locked) // returns when the connection ends
			cancel(fmt.Errorf("lost the old lock: %w", err))
		})
		err = work(locked)
		if locked.Err() != nil && ctx.Err() == nil {
			return context.Cause(locked)
		}
		return err
	}
}

// checkOldLock checks that the release between the two locks excludes an old replica while it works,
// and only then.
func checkOldLock(t *testing.T, server *servers.Postgres) {
	const key = 42
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	oldReplica, err := pgx.Connect(ctx, server.URL())
	suite.Must(t, err)
	defer func() { suite.Must(t, oldReplica.Close(ctx)) }()
	pool, err := pgxpool.New(ctx, server.URL())
	suite.Must(t, err)
	defer pool.Close()
	cluster, err := postgres.New(pool, postgres.DefaultSchema)
	suite.Must(t, err)
	defer func() { suite.Must(t, cluster.Close()) }()

	serving, stop := context.WithCancel(ctx)
	defer stop()
	lockWasFree := true
	work := func(leaseCtx context.Context) error {
		stop()
		<-leaseCtx.Done() // the lock must also last while the work stops
		return oldReplica.QueryRow(ctx, "select pg_try_advisory_lock($1)", key).Scan(&lockWasFree)
	}
	suite.Must(t, highlander.Serve(serving, cluster, "worker", withOldLock(pool, key, work)))
	if lockWasFree {
		t.Error("an old replica could take the lock during the work")
	}
	if _, err := oldReplica.Exec(ctx, "select pg_advisory_lock($1)", key); err != nil {
		t.Errorf("an old replica cannot take the lock after the work: %v", err)
	}
}

// checkLostOldLock checks that the work is told to stop when the old lock's connection ends, and that
// the error says why. The lease would outlast the connection, and an old replica would take the lock.
func checkLostOldLock(t *testing.T, server *servers.Postgres) {
	const key = 43
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	pool, err := pgxpool.New(ctx, server.URL())
	suite.Must(t, err)
	defer pool.Close()

	work := func(workCtx context.Context) error {
		if _, err := pool.Exec(ctx, "select pg_terminate_backend(pid) from pg_locks where locktype = 'advisory' and objid = $1", key); err != nil {
			return err
		}
		<-workCtx.Done()
		return nil // as a loop does that is told to stop
	}
	if err := withOldLock(pool, key, work)(ctx); err == nil || !strings.HasPrefix(err.Error(), "lost the old lock: ") {
		t.Errorf("got the error %v, want one that names the lost lock", err)
	}
}

// checkTokens checks that a cluster reconnects after the token of its first login has expired.
func checkTokens(t *testing.T, server *servers.Postgres) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	admin, err := pgx.Connect(ctx, server.AdminURL())
	suite.Must(t, err)
	defer func() { suite.Must(t, admin.Close(ctx)) }()

	var validToken atomic.Pointer[string]
	newToken := func(context.Context) (string, error) { return *validToken.Load(), nil }
	config, err := pgxpool.ParseConfig(server.URL())
	suite.Must(t, err)

	config.BeforeConnect = func(ctx context.Context, conn *pgx.ConnConfig) (err error) {
		conn.Password, err = newToken(ctx)
		return err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	suite.Must(t, err)
	defer pool.Close()
	cluster, err := postgres.New(pool, postgres.DefaultSchema)
	suite.Must(t, err)
	defer func() { suite.Must(t, cluster.Close()) }()

	for _, token := range []string{"first", "second"} {
		validToken.Store(&token)
		_, err = admin.Exec(ctx, "alter role "+servers.PostgresUser+" password '"+token+"'")
		suite.Must(t, err)
		_, err = admin.Exec(ctx, "select pg_terminate_backend(pid, $1) from pg_stat_activity where usename = $2",
			suite.Timeout.Milliseconds(), servers.PostgresUser)
		suite.Must(t, err)

		if err := highlander.Run(ctx, cluster, token, func(context.Context) error { return nil }); err != nil {
			t.Fatalf("with the %s token: %v", token, err)
		}
	}
}

func TestSwitchOnRedis(t *testing.T) {
	servers.Need(t, "redis-server")
	server, err := servers.StartRedis()
	suite.Must(t, err)
	defer func() { suite.Must(t, server.Close()) }()
	client := goredis.NewClient(&goredis.Options{Addr: server.Addr})
	defer func() { suite.Must(t, client.Close()) }()

	checkReplicas(t, func() (*store.Cluster, error) {
		cluster, err := redis.New(client, redis.DefaultPrefix)
		return cluster, err
	})
	suite.Must(t, client.Ping(t.Context()).Err())
}
