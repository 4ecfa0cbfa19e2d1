package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
)

// hostsOf returns all that pgx tries. It lists a host twice if that may be used with TLS and
// without.
func hostsOf(c *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

// splitHosts returns a configuration for each host. pgx would try them one after the other, with
// the same password.
func splitHosts(c *pgx.ConnConfig) (hosts []*pgx.ConnConfig) {
	for _, entry := range hostsOf(c) {
		isSame := func(h *pgx.ConnConfig) bool { return h.Host == entry.Host && h.Port == entry.Port }
		if !slices.ContainsFunc(hosts, isSame) {
			hosts = append(hosts, copyForHost(c, entry.Host, entry.Port))
		}
	}
	return hosts
}

// copyForHost returns a copy of c without the other hosts. It keeps the copy's own tls.Config
// values: pgx sends the certificate of sslcert only with those that its Copy has made.
func copyForHost(c *pgx.ConnConfig, host string, port uint16) *pgx.ConnConfig {
	c = c.Copy()
	entries := slices.DeleteFunc(hostsOf(c), func(e *pgconn.FallbackConfig) bool { return e.Host != host || e.Port != port })
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = host, port, entries[0].TLSConfig, entries[1:]
	return c
}

// connectToAny returns the first connection that one of the hosts accepts, or an error once each
// has failed. While one host is silent the others are tried again, as a standby may be promoted.
func (c *connector) connectToAny(ctx context.Context, hosts []*pgx.ConnConfig, onQueued func()) (*pgxConn, error) {
	conn, errs := redial.Race[*pgxConn]{
		Hosts:    len(hosts),
		Interval: redial.Stagger(len(hosts)),
		Try:      func(ctx context.Context, i int) (*pgxConn, error) { return c.connectToHost(ctx, hosts[i], onQueued) },
		MayRetry: mayRetry,
		Discard:  (*pgxConn).close,
	}.Run(ctx)
	return conn, errors.Join(errs...)
}

// mayRetry is false while connectToHost runs, which repeats a stalled login by itself. It is also
// false after a rejected password: repeating that could lock the account.
func mayRetry(host redial.Host) bool {
	return host.Running == 0 && !servererr.IsDenied(markCause(host.Err))
}
