package postgres

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
)

// countLogins returns how many logins begin while the first statement of each takes five seconds.
func countLogins(t *testing.T, greeting string, authentication time.Duration) int32 {
	var logins atomic.Int32
	var running sync.WaitGroup
	defer running.Wait()
	_, err := redial.HedgeLogin(t.Context(), &running, func(ctx context.Context, progress *redial.Progress) (net.Conn, error) {
		logins.Add(1)
		var config pgx.ConnConfig
		config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return &net.UnixConn{}, nil }
		config.ValidateConnect = func(ctx context.Context, _ *pgconn.PgConn) error {
			retry.Sleep(ctx, 5*time.Second)
			return ctx.Err()
		}
		config.BuildFrontend = pgproto3.NewFrontend
		reportProgress(&config, progress, nil)

		conn, err := config.DialFunc(ctx, "unix", "socket")
		if err != nil {
			return nil, err
		}
		_, _ = config.BuildFrontend(strings.NewReader(greeting), io.Discard).Receive() // only the first byte matters
		retry.Sleep(ctx, authentication)
		return conn, config.ValidateConnect(ctx, nil)
	}, func(net.Conn) {})
	if err != nil {
		t.Fatal(err)
	}
	return logins.Load()
}

func TestLoginIsRepeatedForAPoolerButNotForAnOverloadedServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := countLogins(t, "R", time.Millisecond); got < 2 {
			t.Errorf("%d logins to a pooler whose server is gone", got)
		}
		if got := countLogins(t, "", 10*time.Second); got < 2 {
			t.Errorf("%d logins to a proxy without a server", got)
		}
		if got := countLogins(t, "R", 10*time.Second); got != 1 {
			t.Errorf("%d logins to a slow server", got)
		}
	})
}
