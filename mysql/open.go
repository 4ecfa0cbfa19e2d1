package mysql

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"highlander/internal/base/async"
	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/smallfile"
	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

const (
	// spareIdleTime is how long Open keeps an idle connection besides the reserved one. It spans two
	// renewals on a slow server, each of which would cost a login otherwise.
	spareIdleTime = 5 * time.Second

	// maxRefreshInterval limits how long New keeps a connection beyond the pool's ConnMaxLifetime.
	maxRefreshInterval = 10 * time.Second
)

// New returns a cluster that uses db, the program's own pool of go-sql-driver/mysql connections.
// The leases are stored in the named table, or in [DefaultTable] if table is empty. Nodes that use
// different tables form different clusters. Tell your migration tool to ignore the table, or it may
// drop it.
//
// The cluster reserves one connection of the pool, and gives it back with its settings unchanged. While the
// server does not answer, the cluster takes up to four connections, or up to ten if half of the pool stays
// free. So raise SetMaxOpenConns by four for each cluster. Close the cluster before the pool; the cluster
// does not close the pool.
//
// The pool's own settings decide on TLS, and the driver uses none unless its DSN has tls=.
//
// Add timeout=5s to the DSN. Without it, dials of a silent address can block a full pool for two
// minutes, also for the program.
//
// A shared pool has limits that [Open] avoids:
//   - If MaxOpenConns is 1 or 2, or once the pool has freed no connection for five TTLs, the node
//     reserves no connection, and borrows a connection for each poll and each write. Leases then
//     expire while the program holds all connections. Behind a load balancer for Galera or Group
//     Replication, such a node also keeps changing servers, which pauses new leases.
//   - After a fail-over, the node needs a working connection from the pool. Give your queries
//     deadlines, so that hanging queries cannot fill the pool. Call SetConnMaxIdleTime, because
//     a stale connection can cost the node a retry. With a full pool, or without a reserved
//     connection, the node stays on a former primary for as long as the pool does.
//   - The node cannot see when db's password changes. So after a rejected login, it looks for a new
//     primary again only after an outage.
//   - A traced db shows each poll as a span without a parent.
//   - If half of the pool is in use, a proxy that accepts connections while it has no server behind
//     it can delay the node's recovery by up to a minute or a TTL.
//   - Never return a connection to the pool with an open transaction, as db.Exec("BEGIN") does,
//     because the node's statements would become part of that transaction.
//   - The node does not pause its login attempts when the server rejects a client certificate, so
//     the host can soon reach max_connect_errors and be blocked.
//   - On MySQL 5.7, add lock_wait_timeout=2 to the DSN. Otherwise each read that the node abandons
//     keeps its connection open on the server for as long as the table is locked.
func New(db *sql.DB, table string, opts ...store.Option) (*store.Cluster, error) {
	if db == nil {
		return nil, errors.New("the *sql.DB is nil")
	}
	o := withAsyncLogger(store.Options{}.With(opts...))
	s, err := newSource(table, o)
	if err != nil {
		return nil, err
	}
	s.pool = newPool(db, s, min(s.ttl, maxRefreshInterval))
	return store.New(newStore(s, o), o)
}

// Open returns the cluster that a URL or a DSN of go-sql-driver/mysql names. The cluster has its
// own connection pool. The two forms are:
//
//	mysql://USER:PASSWORD@HOST:PORT/DATABASE?name=N&ttl=12s&poll=250ms&table=T
//	USER:PASSWORD@tcp(HOST:PORT)/DATABASE?name=N
//
// The scheme may also be mariadb. docs/reference/urls.md lists the other parameters. An option
// overrides the corresponding parameter of the URL.
//
// Without a parameter for TLS, a TCP connection uses TLS if the server offers it, and does not verify
// the server.
//
// Open does not connect; the cluster connects when it is first used. So an error means that the
// URL, a file that it names, or an option is not valid.
func Open(url string, opts ...store.Option) (*store.Cluster, error) {
	c, err := parseConfig(url)
	if err != nil {
		return nil, err
	}
	o := withAsyncLogger(c.options.With(opts...))
	if c.passwordFile != "" {
		if err := smallfile.CheckPassword(c.passwordFile, o.Logger); err != nil {
			return nil, err
		}
	}
	s, err := newSource(c.table, o)
	if err != nil {
		return nil, err
	}

	c.driver.Timeout = cmp.Or(c.driver.Timeout, sqlstore.DialTimeout(s.ttl))
	c.driver.Logger = driverLogger{o.Logger}
	connector, err := newConnector(c.driver, c.tls)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetConnMaxIdleTime(spareIdleTime)
	s.pool, s.ownsDB = newPool(db, s, 0), true
	s.pool.logins.files = c.credentialFiles()
	return store.New(newStore(s, o), o)
}

// newSource returns a source that has no pool yet.
func newSource(table string, o store.Options) (*source, error) {
	name, err := tableNamed(table)
	if err != nil {
		return nil, err
	}
	ttl := cmp.Or(o.TTL, store.DefaultTTL)
	if err := clusterurl.CheckPoll(o.PollInterval, ttl); err != nil && ttl > 0 { // store.New refuses a bad TTL
		return nil, err
	}
	poll := cmp.Or(o.PollInterval, store.DefaultPollInterval)
	return &source{table: name, withoutCreate: o.WithoutCreate, ttl: ttl, poll: poll, log: o.Logger}, nil
}

// withAsyncLogger gives the source and the cluster one log that never blocks.
func withAsyncLogger(o store.Options) store.Options {
	o.Logger = async.Logger(cmp.Or(o.Logger, slog.Default()))
	return o
}

// driverLogger keeps the driver from writing to standard error. What matters is in its errors.
type driverLogger struct{ log *slog.Logger }

func (l driverLogger) Print(v ...any) {
	l.log.Debug("MySQL driver message", "message", fmt.Sprint(v...))
}
