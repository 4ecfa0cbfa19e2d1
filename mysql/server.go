package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
)

// isWritable is the SQL condition for a primary. The server would let a user with SUPER write
// despite read_only, and any user read. MariaDB 12 has more values than ON and OFF.
const isWritable = `(concat(@@global.read_only) in ('0', 'OFF') and @@global.innodb_read_only = 0)`

// isDurable is the SQL condition for a server that confirms a commit only when it is on disk.
const isDurable = "@@innodb_flush_log_at_trx_commit in (1, 3) and (@@log_bin = 0 or @@sync_binlog = 1)"

// groupVariables shows whether the server is a member of Galera or of a multi-primary Group Replication. In
// Percona XtraDB Cluster, wsrep_on is only a session variable, and is ON even without a provider.
const groupVariables = `show session variables where variable_name in ('wsrep_on', 'wsrep_provider', 'group_replication_single_primary_mode')`

var errReadOnly = errors.New("the server is read-only, as a replica is: connect to the primary")

// dialect holds the SQL that differs between MySQL and MariaDB and their versions.
type dialect struct {
	version   string
	isolation string // the name of the variable for the isolation level
	serverID  string // an expression that tells this server and database from all others
	startTime string // an expression for the time when the server started
	readHint  string // limits the wait of a SELECT for a table lock; MariaDB ends it with the connection
	isGroup   bool   // the server is one of several members that accept writes
}

// dialectOf returns the dialect of a server whose version() is given.
func dialectOf(version string) *dialect {
	// Replicas differ in server_id, unless they were cloned and never replicated.
	const names = "@@global.server_id, @@hostname, @@port, @@datadir, database()"
	d := &dialect{version: version, isolation: "transaction_isolation", readHint: "/*+ SET_VAR(lock_wait_timeout = " + wantedSettings.tableLockWait + ") */"}
	uniqueNames, status := names+", @@server_uuid", "performance_schema.global_status"
	if strings.Contains(version, "MariaDB") {
		uniqueNames, status = names, "information_schema.global_status"
		d.readHint = ""
		if strings.HasPrefix(version, "10.") || strings.HasPrefix(version, "11.0.") {
			d.isolation = "tx_isolation"
		}
	}
	d.serverID = "cast(concat_ws(' ', " + uniqueNames + ") as binary)"
	d.startTime = "(select unix_timestamp() - cast(variable_value as signed) from " + status + " where variable_name = 'Uptime')"
	return d
}

func detectDialect(ctx context.Context, conn *sql.Conn) (*dialect, error) {
	row, err := queryRow(ctx, conn, "cast(version() as binary)", isDurable)
	if err != nil {
		return nil, err
	}
	d := dialectOf(row[0])
	if row[1] == "1" {
		// The subquery makes up a third of a poll even if it is not evaluated. Should the server stop
		// being durable, the current time changes the identity, and so the dialect is detected again.
		d.startTime = "unix_timestamp()"
	}

	rows, err := queryRows(ctx, conn, groupVariables)
	variables := map[string]string{}
	for _, row := range rows {
		variables[row[0]] = row[1]
	}
	isGalera := variables["wsrep_on"] == "ON" && variables["wsrep_provider"] != "none"
	d.isGroup = isGalera || variables["group_replication_single_primary_mode"] == "OFF"
	return d, err
}

// identityColumns returns the SQL for the three columns that parseIdentity takes. A restart
// changes the identity only on a server that is not durable.
func (d *dialect) identityColumns() string {
	return fmt.Sprintf("%s as writable, %s as id, case when %s then 0 else %s end as started", isWritable, d.serverID, isDurable, d.startTime)
}

// identity tells a primary from other servers, and from itself before it may have lost writes.
type identity struct {
	serverID  string // the value of dialect.serverID
	startTime string
}

// parseIdentity returns errReadOnly unless the columns are those of a primary.
func parseIdentity(columns []string) (identity, error) {
	if columns[0] != "1" {
		return identity{}, errReadOnly
	}
	return identity{serverID: columns[1], startTime: columns[2]}, nil
}

// isSameServer reports whether conn leads to the server of the last read, if there was one.
func (s *source) isSameServer(ctx context.Context, conn *sql.Conn) (bool, error) {
	last := s.lastServer.Load()
	if last == nil {
		return true, nil
	}
	server, err := s.dialect.Load().identify(ctx, conn)
	return server == *last, err
}

// identify returns the store.Snapshot.Server of a connection, or errReadOnly.
func (d *dialect) identify(ctx context.Context, conn *sql.Conn) (string, error) {
	row, err := queryRow(ctx, conn, d.identityColumns())
	if err != nil {
		return "", err
	}
	id, err := parseIdentity(row)
	return id.String(), err
}

// parseState parses identityColumns followed by settingsColumns.
func parseState(columns []string) (identity, settings, error) {
	id, err := parseIdentity(columns[:3])
	return id, parseSettings(columns[3:]), err
}

// String returns a short hash. It is store.Snapshot.Server, and begins every revision, so that
// no revision of one server comes back on another.
func (id identity) String() string {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(id.serverID + " " + id.startTime))
	return strconv.FormatUint(hash.Sum64(), 36)
}
