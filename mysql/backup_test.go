package mysql_test

import (
	"fmt"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/netproxy"
	"highlander/store"
)

// mysqldump locks all tables, unless it has --single-transaction.
func TestNodesKeepFewConnectionsWhileABackupLocksTheirTable(t *testing.T) {
	t.Parallel()
	const nodes = 10
	server, table := sharedServer(t), newTable()
	user := "backup_" + table
	admin(t, server, "create user "+user, "grant all on app.* to "+user)
	proxy, err := netproxy.New(server.Addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	var last *store.Cluster
	var leases []highlander.Lease
	for i := range nodes {
		last = openNode(t, user+"@tcp("+proxy.Addr()+")/app?table="+table)
		leases = append(leases, acquire(t, last, fmt.Sprint("id-", i)))
	}

	backup := openDB(t, server.AdminDSN())
	backup.SetMaxOpenConns(1)
	_, err = backup.ExecContext(t.Context(), "lock tables "+table+" read")
	must(t, err)
	for _, lease := range leases {
		<-lease.Done()
	}

	before := proxy.Accepted()
	var sum, samples float64
	for end := time.Now().Add(store.DefaultTTL); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		sum += value[float64](t, backup, "select count(*) from information_schema.processlist where user = '"+user+"'")
		samples++
	}
	if mean := sum / samples / nodes; mean > 3.5 {
		t.Errorf("a node has %.1f connections on average", mean)
	}
	if logins := proxy.Accepted() - before; logins > 10*nodes { // a node logs in after each lock time-out, which takes 2 s
		t.Errorf("%d nodes log in %d times within a TTL", nodes, logins)
	}

	must(t, backup.Close())
	acquire(t, last, "afterwards")
}
