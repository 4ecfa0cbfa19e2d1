package mysql_test

import (
	"context"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/mysql"
	"highlander/store"
)

// client connects from an address that is not exempt from max_connect_errors, as 127.0.0.1 is.
type client struct {
	dsn    string
	logins atomic.Int64
}

func newClient(t *testing.T, server *servers.MySQL) *client {
	network, c := "client_"+newTable(), &client{}
	c.dsn = strings.Replace(server.DSN(), "@tcp(", "@"+network+"(", 1)

	var dialer net.Dialer
	if runtime.GOOS == "linux" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	}
	mysqldriver.RegisterDialContext(network, func(ctx context.Context, addr string) (net.Conn, error) {
		c.logins.Add(1)
		return dialer.DialContext(ctx, "tcp", addr)
	})
	t.Cleanup(func() { mysqldriver.DeregisterDialContext(network) })
	return c
}

// wantFewLogins has a node with a TTL of 1 s wait for a lease that it cannot get. In each doubling
// of the time, it may log in about once.
func (c *client) wantFewLogins(t *testing.T, node *store.Cluster, most int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	before := c.logins.Load()
	_, err := node.Acquire(ctx, "other", highlander.AcquireOptions{})
	wantError(t, err)
	if n := c.logins.Load() - before; n > most {
		t.Errorf("%d logins, want at most %d", n, most)
	}
}

// open returns a node with a TTL of 1 s, of Open or of New.
func (c *client) open(t *testing.T, constructor, params string) *store.Cluster {
	if constructor == "Open" {
		return openNode(t, c.dsn+"?ttl=1s&table="+newTable()+"&"+params)
	}
	node, err := mysql.New(openDB(t, c.dsn+"?"+params), newTable(), store.WithTTL(time.Second), store.WithLogger(suite.Logger()))
	must(t, err)
	t.Cleanup(func() { _ = node.Close() })
	return node
}

func TestFailingLoginsDoNotBlockTheHost(t *testing.T) {
	t.Parallel()
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), "127.0.0.1")
	must(t, err)
	otherCert, otherKey, err := servers.WriteSelfSigned(t.TempDir(), "127.0.0.1")
	must(t, err)

	// Without name resolution there is no host cache, and nothing is counted.
	server := startServer(t, "--skip-name-resolve=OFF", "--max-connect-errors=15", "--ssl-ca="+cert, "--ssl-cert="+cert, "--ssl-key="+key)
	wantAccess := func(t *testing.T) {
		t.Helper()
		if err := openDB(t, newClient(t, server).dsn).PingContext(t.Context()); err != nil {
			t.Errorf("the application cannot log in: %v", err)
			admin(t, server, "set global host_cache_size = 200") // this empties it
		}
	}

	for _, constructor := range []string{"Open", "New"} {
		t.Run(constructor+"/the server hangs", func(t *testing.T) {
			c := newClient(t, server)
			node := c.open(t, constructor, "")
			acquire(t, node, "job")
			must(t, server.Freeze())
			c.wantFewLogins(t, node, 5)
			must(t, server.Thaw())
			acquire(t, node, "later")
			wantAccess(t)
		})
	}

	for _, test := range []struct{ name, constructor, params, password string }{
		{"the server is not trusted", "Open", "tls=true", "secret"},
		{"the server is not trusted", "New", "tls=true", "secret"},
		{"the client is not trusted", "Open", "tls=skip-verify&cert-file=" + otherCert + "&key-file=" + otherKey, "secret"},
		{"the password is wrong", "Open", "", "wrong"},
	} {
		t.Run(test.constructor+"/"+test.name, func(t *testing.T) {
			c := newClient(t, server)
			c.dsn = strings.Replace(c.dsn, "secret", test.password, 1)
			node := c.open(t, test.constructor, test.params)
			c.wantFewLogins(t, node, 8)
			_ = node.Close()
			wantAccess(t)
		})
	}
}
