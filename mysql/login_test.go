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

	"highlander/internal/connect/redial"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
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

func (c *client) wantFewLogins(t *testing.T, most int64) {
	t.Helper()
	if n := c.logins.Load(); n > most {
		t.Errorf("%d logins, want at most %d", n, most)
	}
}

// open returns a store of Open or of New. With its TTL, no login times out during the test.
func (c *client) open(t *testing.T, constructor, params string) store.Store {
	ttl := store.WithTTL(10 * time.Minute)
	if constructor == "Open" {
		return openStore(t, c.dsn+"?table="+newTable()+"&"+params, ttl)
	}
	return poolStore(t, openDB(t, c.dsn+"?"+params), newTable(), ttl)
}

// The growth of the timeouts and pauses is tested in virtual time.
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
			s := c.open(t, constructor, "")
			storetest.First(t, s)
			must(t, server.Freeze())
			c.logins.Store(0)

			// The calls share their logins, of which one begins every 5 s.
			for end := time.Now().Add(7 * redial.Interval); time.Now().Before(end); {
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				wantError(t, s.Watch(ctx, func(store.Changes) {}))
				cancel()
			}
			c.wantFewLogins(t, 4)
			must(t, server.Thaw())
			storetest.First(t, s)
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
			s := c.open(t, test.constructor, test.params)
			for range 40 {
				wantError(t, watchError(t, s))
			}
			c.wantFewLogins(t, 8) // the pauses between more would add up to a minute
			wantAccess(t)
		})
	}
}

func TestALoginThatAProxyHoldsIsOvertakenAndKeptOpen(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = silent.Close() }()

	var first atomic.Pointer[context.Context]
	network := "proxy_" + newTable()
	mysqldriver.RegisterDialContext(network, func(ctx context.Context, addr string) (net.Conn, error) {
		if first.CompareAndSwap(nil, &ctx) {
			addr = silent.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	defer mysqldriver.DeregisterDialContext(network)

	c := client{dsn: strings.Replace(server.DSN(), "@tcp(", "@"+network+"(", 1)}
	storetest.First(t, c.open(t, "Open", ""))
	if err := (*first.Load()).Err(); err != nil {
		t.Errorf("the first login was abandoned: %v", err)
	}
}
