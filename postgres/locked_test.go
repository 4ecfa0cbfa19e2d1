package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/store"
)

// A restore with --single-transaction locks the table until it ends.
func TestNodesKeepFewConnectionsWhileTheirTableIsLocked(t *testing.T) {
	t.Parallel()
	suite.NeedCI(t)
	const nodes = 10
	server := startServer(t)
	proxy, err := netproxy.New(server.Addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	var last *store.Cluster
	var leases []highlander.Lease
	for i := range nodes {
		last = openCluster(t, strings.Replace(server.URL(), server.Addr, proxy.Addr(), 1)+[]string{"", "&poll=250ms"}[i%2], store.WithoutProof())
		leases = append(leases, acquire(t, last, fmt.Sprint("id-", i)))
	}

	restore, err := pgx.Connect(t.Context(), server.AdminURL())
	must(t, err)
	defer func() { _ = restore.Close(context.Background()) }()
	must(t, restore.PgConn().Exec(t.Context(), "begin; lock table highlander.records").Close())
	for _, lease := range leases {
		<-lease.Done()
	}

	before := proxy.Accepted()
	var sum, samples float64
	for end := time.Now().Add(store.DefaultTTL); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		sum += admin[float64](t, server, "select count(*)::float from pg_stat_activity where usename = 'app'")
		samples++
	}
	if mean := sum / samples / nodes; mean > 3.5 {
		t.Errorf("a node has %.1f connections on average", mean)
	}
	if logins := proxy.Accepted() - before; logins > 10*nodes { // a node logs in after each lock time-out, which takes 2 s
		t.Errorf("%d nodes log in %d times within a TTL", nodes, logins)
	}
	if err := watchError(t, openStore(t, server.URL())); servererr.CauseOf(err) != servererr.Locked {
		t.Errorf("a new node does not find the table locked: %v", err)
	}

	must(t, restore.Close(t.Context()))
	acquire(t, last, "afterwards")
}
