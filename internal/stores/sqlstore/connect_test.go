package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/stores/sqlstore"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	os.Exit(m.Run())
}

// dialingConnector logs in by waiting for any answer to a request.
type dialingConnector struct {
	driver.Connector
	addr string
}

type dialedConn struct {
	driver.Conn
	socket net.Conn
}

func (c dialedConn) Close() error { return c.socket.Close() }

func (c dialingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", c.addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	_, _ = socket.Write([]byte("GET / HTTP/1.0\r\n\r\n")) // Read reports a failure
	_, err = socket.Read(make([]byte, 1))
	return dialedConn{socket: socket}, err
}

func TestConnectFollowsAName(t *testing.T) {
	for name, silence := range endpoint.Silences {
		t.Run("the old address "+name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.NotFoundHandler())
			defer server.Close()
			e := endpoint.New(t, server.Listener.Addr().String())
			db := sql.OpenDB(dialingConnector{addr: e.Addr})
			defer func() { _ = db.Close() }()
			silence(e)

			var running sync.WaitGroup
			defer running.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
			defer cancel()
			running.Go(func() {
				for e.Lookups() == 0 && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
				e.Move()
			})
			conn, err := sqlstore.NewConnector(ctx, db, &running).Connect(ctx, redial.LoginOptions{})
			suite.Must(t, err)
			suite.Must(t, conn.Close())
		})
	}
}

func TestADialThatTimesOutIsReportedAsSuch(t *testing.T) {
	e := endpoint.New(t, "")
	e.Vanish()
	db := sql.OpenDB(dialingConnector{addr: e.Addr})
	defer func() { _ = db.Close() }()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()

	_, err := sqlstore.NewConnector(t.Context(), db, &running).Connect(ctx, redial.LoginOptions{})
	if dial, ok := errors.AsType[*net.OpError](err); !ok || dial.Op != "dial" || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the timeout of a dial", err)
	}
}
