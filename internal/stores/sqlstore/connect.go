package sqlstore

import (
	"context"
	"database/sql"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"highlander/internal/connect/redial"
)

// FirstLoginTimeout returns how long a login may take, unless the one before it has timed out.
func FirstLoginTimeout(ttl time.Duration) time.Duration { return min(ttl/3, redial.Limit) }

// Connect is [Borrow], but does not stay with an address that has fallen silent: see [redial.Login].
// A login that has reached the server is repeated only if the name moves, because MySQL blocks a
// host that abandons many.
func Connect(ctx context.Context, db *sql.DB, running *sync.WaitGroup) (*sql.Conn, error) {
	return redial.Login(ctx, running, func(ctx context.Context, progress *redial.Progress) (*sql.Conn, error) {
		if db.Stats().Idle > 0 {
			progress.Waiting(redial.Prompt) // pgx pings an idle connection, which may lead to the old address
		} else {
			// Under sql.Open, lib/pq gets no context. Its dials are not reported, and cannot be cancelled,
			// so frequent attempts would fill the pool.
			progress.Waiting(redial.Limit)
		}
		return Borrow(traceDials(ctx, progress), db)
	}, func(conn *sql.Conn) {
		_ = conn.Close() // it fails only if it was closed before
	})
}

// traceDials reports the dials that a driver makes with the returned context. The dialer of a
// *sql.DB cannot be replaced, but every net.Dialer calls these hooks, not only those of net/http.
func traceDials(ctx context.Context, progress *redial.Progress) context.Context {
	var name atomic.Pointer[string] // nil if the driver dials an IP address
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(info httptrace.DNSStartInfo) { name.Store(&info.Host) },
		ConnectStart: func(network, _ string) {
			if network != "udp" { // that is the resolver
				progress.Dialing()
			}
		},
		ConnectDone: func(network, address string, err error) {
			if network == "udp" || err != nil {
				return
			}
			var lookup redial.Lookup
			if host := name.Load(); host != nil {
				lookup = func(ctx context.Context) ([]string, error) { return net.DefaultResolver.LookupHost(ctx, *host) }
			}
			progress.Connected(address, lookup, redial.Forever)
		},
	})
}
