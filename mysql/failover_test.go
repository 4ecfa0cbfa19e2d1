package mysql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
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
	"highlander/store/storetest"
)

// pair is a primary and its asynchronous, read-only replica.
type pair struct {
	primary, replica *servers.MySQL
	current          atomic.Pointer[servers.MySQL] // where new connections of pool go
}

func startPair(t *testing.T, args ...string) *pair {
	t.Helper()
	args = append(args, "--log-bin=binlog", "--sync-binlog=1", "--relay-log=relay")
	p := &pair{
		primary: startServer(t, append(args, "--server-id=1")...),
		replica: startServer(t, append(args, "--server-id=2", "--read-only")...),
	}
	p.current.Store(p.primary)

	host, port, _ := net.SplitHostPort(p.primary.Addr)
	follow := "change master to master_host = '%s', master_port = %s, master_user = 'app', master_password = 'secret'"
	if !servers.IsMariaDB() && !servers.IsMySQL5() {
		follow = "change replication source to source_host = '%s', source_port = %s, source_user = 'app', source_password = 'secret', source_ssl = 1"
	}
	admin(t, p.primary, "grant replication slave on *.* to app")
	admin(t, p.replica, fmt.Sprintf(follow, host, port), "start "+replicaKeyword())
	return p
}

// replicaKeyword returns the word for a replica in the server's statements.
func replicaKeyword() string {
	if servers.IsMySQL5() {
		return "slave"
	}
	return "replica"
}

// awaitReplica waits until the replica has the records that the primary has.
func (p *pair) awaitReplica(t *testing.T, where string) {
	t.Helper()
	query := "select concat(count(*), ' ', sum(crc32(concat(record_key, value, write_id, written_at)))) from " + mysql.DefaultTable + " where " + where
	primary, replica := openDB(t, p.primary.AdminDSN()), openDB(t, p.replica.AdminDSN())
	primary.SetMaxIdleConns(0) // the test may crash it, and may have turned autocommit off
	eventually(t, "the replica catches up", func() bool {
		var got string
		return replica.QueryRow(query).Scan(&got) == nil && got == value[string](t, primary, query)
	})
}

// promote makes the replica writable, and moves the address of the primary there.
func (p *pair) promote(t *testing.T) {
	t.Helper()
	admin(t, p.replica, "stop "+replicaKeyword(), "set global read_only = 0")
	p.current.Store(p.replica)
}

// pool returns a pool whose new connections follow a promotion, as with a name in the DNS.
func (p *pair) pool(t *testing.T) *sql.DB {
	t.Helper()
	config, err := mysqldriver.ParseDSN(p.primary.DSN())
	must(t, err)
	config.Logger = &mysqldriver.NopLogger{}
	config.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, p.current.Load().Addr)
	}
	connector, err := mysqldriver.NewConnector(config)
	must(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestAReplicaIsRefusedUntilItIsPromoted(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	s := poolStore(t, p.pool(t), "")
	v := watch(t, s)
	replicated := v.put("id/a", "replicated")
	p.awaitReplica(t, "true")

	wantError(t, watchError(t, openStore(t, p.replica.URL())), "read-only", "connect to the primary")
	wantError(t, watchError(t, openStore(t, p.replica.AdminDSN())), "read-only", "connect to the primary")
	wantError(t, watchError(t, openStore(t, p.replica.URL()+"?table=missing")), "read-only", "connect to the primary")

	// The old primary stays up as a read-only server, and the pool keeps its connections to it.
	admin(t, p.replica, "stop "+replicaKeyword())
	v.put("id/a", "forgotten")
	privileged := watch(t, openStore(t, p.primary.AdminDSN()))
	admin(t, p.primary, "set global read_only = 1")
	wantError(t, privileged.Swap(t.Context(), store.Record{Key: "id/b", Value: "x"}), "read-only")
	v.watching.AwaitEnd()
	p.promote(t)

	// Nothing is written before a watch has begun on the new primary.
	stale := store.Record{Key: "id/a", Revision: replicated.Revision, Value: "stale"}
	eventually(t, "the pool reaches the new primary", func() bool {
		err := s.Swap(t.Context(), stale, store.Record{Key: "id/b", Value: "stale"})
		wantError(t, err)
		return strings.Contains(err.Error(), "another server")
	})
	v = watch(t, s)
	if !v.watching.All.Forgot {
		t.Error("the fail-over is not reported")
	}
	if r := v.records["id/a"]; len(v.records) != 1 || r.Value != "replicated" || r.Revision == replicated.Revision {
		t.Errorf("the new primary has %+v; before the forgotten write it was %+v", v.records, replicated)
	}

	must(t, s.Swap(t.Context(), stale))
	v.put("id/a", "on the new primary")
}

// The primary crashes with a lease that its replica never got.
func TestAFailOverThatForgetsALeaseStartsNoSecondHolder(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	node := func() *store.Cluster {
		cluster, err := mysql.New(p.pool(t), "", store.WithTTL(10*time.Second), store.WithLogger(suite.Logger()))
		must(t, err)
		t.Cleanup(func() { _ = cluster.Close() })
		return cluster
	}
	a, b := node(), node()
	_, err := b.Acquire(ctx, "other", highlander.AcquireOptions{})
	must(t, err)
	p.awaitReplica(t, "record_key like 'id/%'")
	admin(t, p.replica, "stop "+replicaKeyword())

	first, err := a.Acquire(ctx, "job", highlander.AcquireOptions{})
	must(t, err)
	var second highlander.Lease
	acquired := make(chan error, 1)
	go func() {
		var err error
		second, err = b.Acquire(ctx, "job", highlander.AcquireOptions{})
		acquired <- err
	}()
	must(t, p.primary.Crash())
	p.promote(t)

	// A new id is granted only after the pause that follows a fail-over. A node that wrongly takes
	// "job" for free has it by then.
	_, err = b.Acquire(ctx, "new", highlander.AcquireOptions{})
	must(t, err)
	if len(acquired) > 0 && first.Err() == nil {
		t.Fatal("two nodes hold the lease")
	}
	must(t, first.Release(ctx))
	must(t, <-acquired)
	if second.Token() <= first.Token() {
		t.Errorf("token %d follows token %d", second.Token(), first.Token())
	}
}

func TestAStatementBasedBinaryLogAndSmallPackets(t *testing.T) {
	t.Parallel()
	p := startPair(t, "--binlog-format=STATEMENT", "--max-allowed-packet=16K")
	admin(t, p.primary, "set global transaction isolation level read committed", "set global autocommit = 0")
	storetest.TestStore(t, func(t *testing.T) store.Store { return poolStore(t, p.pool(t), "") })

	p.awaitReplica(t, "true")
	if log := p.primary.LogTail(1 << 20); strings.Contains(log, "Unsafe statement") {
		t.Errorf("the server warns:\n%.2000s", log[strings.Index(log, "Unsafe statement"):])
	}
}

func TestARestartCountsAsAFailOverOnlyIfCommitsAreNotDurable(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	s := openStore(t, server.URL())
	v := watch(t, s)
	before := v.put("id/a", "x")
	v.watching.Stop()
	restart := func(statement string) store.Changes {
		// Start times have whole seconds.
		db := openDB(t, server.AdminDSN())
		db.SetMaxIdleConns(0)
		eventually(t, "the server has run for a second", func() bool {
			var name string
			var uptime int
			must(t, db.QueryRow("show global status like 'Uptime'").Scan(&name, &uptime))
			return uptime > 0
		})
		must(t, server.Restart())
		admin(t, server, statement)
		return storetest.First(t, s)
	}

	if after := restart("do 0"); after.Forgot || after.Records[0] != before {
		t.Errorf("after the restart of a durable server, the watch reports %+v", after)
	}

	const relax = "set global innodb_flush_log_at_trx_commit = 2"
	admin(t, server, relax)
	storetest.First(t, s)
	if storetest.First(t, s).Forgot {
		t.Error("a fail-over is reported without a restart")
	}
	if !restart(relax).Forgot {
		t.Error("the restart of a server that may lose commits is not reported")
	}
}

// splitConn sends queries to one connection and other statements to another, as a proxy does that
// fails over between the two.
type splitConn struct {
	driver.Conn
	driver.QueryerContext
	driver.ExecerContext
	writes driver.Conn
}

func (c splitConn) Close() error {
	_ = c.writes.Close()
	return c.Conn.Close()
}

type splitConnector struct{ readDSN, writeDSN string }

func (splitConnector) Driver() driver.Driver { return mysqldriver.MySQLDriver{} }

func (c splitConnector) Connect(context.Context) (driver.Conn, error) {
	reads, err := c.Driver().Open(c.readDSN)
	if err != nil {
		return nil, err
	}
	writes, err := c.Driver().Open(c.writeDSN)
	if err != nil {
		_ = reads.Close()
		return nil, err
	}
	return splitConn{reads, reads.(driver.QueryerContext), writes.(driver.ExecerContext), writes}, nil
}

func TestEachStatementChecksTheServer(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	direct := watch(t, openStore(t, server.URL()+"?table="+table))
	updated, deleted := direct.put("id/a", "x"), direct.put("node/b", "x")
	updated.Value, deleted.Value = "updated", ""

	// A copy in another database stands in for the new primary.
	other := "copy_" + table
	admin(t, server, "create database "+other, "use "+other, mysql.Schema(table)+"insert into "+table+" select * from app."+table)
	db := sql.OpenDB(splitConnector{server.DSN(), strings.TrimSuffix(server.AdminDSN(), "app") + other + "?sql_mode=''"})
	defer func() { _ = db.Close() }()
	s := poolStore(t, db, table)
	storetest.First(t, s)

	root := openDB(t, server.AdminDSN())
	contents := "select group_concat(record_key, value, write_id) from " + other + "." + table
	before := value[string](t, root, contents)
	wantError(t, s.Swap(t.Context(), updated, deleted, store.Record{Key: "id/c", Value: "inserted"}), "another server")
	if after := value[string](t, root, contents); after != before {
		t.Errorf("the other server had %s, and now has %s", before, after)
	}
}
