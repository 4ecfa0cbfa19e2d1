package mysql_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/mysql"
	"highlander/store"
)

func TestGroupReplication(t *testing.T) {
	t.Parallel()
	_, err := servers.FindMySQL()
	suite.Need(t, "mysqld", err)
	servers.Need(t, "haproxy")

	group, err := servers.StartGroupReplication(runAsRoot)
	must(t, err)
	testGroup(t, group, "select count(*) = 2 from performance_schema.replication_group_members where member_state = 'ONLINE'")
}

func TestGalera(t *testing.T) {
	t.Parallel()
	_, err := os.Stat(servers.GaleraLibrary)
	suite.Need(t, "galera", err)
	servers.Need(t, "mariadbd")
	servers.Need(t, "haproxy")

	group, err := servers.StartGalera()
	must(t, err)
	testGroup(t, group, "select count(*) = 2 from information_schema.global_status"+
		" where (variable_name, variable_value) in (('wsrep_cluster_size', '2'), ('wsrep_ready', 'ON'))")
}

// testGroup tests a group, and closes it. The query isWhole tells whether a member sees both.
func testGroup(t *testing.T, group *servers.MySQLGroup, isWhole string) {
	t.Cleanup(func() {
		for _, member := range group.Members {
			if t.Failed() {
				t.Logf("log of a member:\n%s", member.LogTail(3000))
			}
		}
		must(t, group.Close())
	})
	awaitWhole := func() {
		for _, member := range group.Members {
			db := openDB(t, member.AdminDSN())
			eventually(t, "both members are in the group", func() (whole bool) {
				return db.QueryRow(isWhole).Scan(&whole) == nil && whole
			})
		}
	}
	awaitWhole()

	t.Run("both members create the table at once", func(t *testing.T) { testFirstStart(t, group) })
	awaitWhole()
	t.Run("of two conflicting writes one wins, without an error", func(t *testing.T) { testConflicts(t, group) })
	t.Run("nodes behind a balancer stay with their members", func(t *testing.T) { testBalancer(t, group) })
	awaitWhole()
}

// watchMembers returns a view of a new table on each member.
func watchMembers(t *testing.T, group *servers.MySQLGroup) (views []*view) {
	table := newTable()
	for _, member := range group.Members {
		views = append(views, watch(t, openStore(t, member.URL()+"?table="+table)))
	}
	return views
}

// swapAtOnce has each view write a record at the same time.
func swapAtOnce(t *testing.T, views []*view, record func(i int) store.Record) {
	t.Helper()
	var writing sync.WaitGroup
	for i, v := range views {
		writing.Go(func() {
			if err := v.Swap(t.Context(), record(i)); err != nil {
				t.Error(err)
			}
		})
	}
	writing.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func testFirstStart(t *testing.T, group *servers.MySQLGroup) {
	for range 10 {
		views := watchMembers(t, group)
		swapAtOnce(t, views, func(i int) store.Record { return store.Record{Key: fmt.Sprint("node/", i), Value: "x"} })
		for _, v := range views {
			v.await("node/0", "x")
			v.await("node/1", "x")
			v.watching.Stop()
		}
	}
}

func testConflicts(t *testing.T, group *servers.MySQLGroup) {
	views := watchMembers(t, group)
	views[0].put("id/a", "first")
	views[1].await("id/a", "first")

	for round := range 30 {
		old := views[0].records["id/a"].Value
		swapAtOnce(t, views, func(i int) store.Record {
			return store.Record{Key: "id/a", Revision: views[i].records["id/a"].Revision, Value: fmt.Sprint(round, " by ", i)}
		})
		for _, v := range views {
			for v.records["id/a"].Value == old {
				v.apply(v.watching.Next())
			}
		}
		if a, b := views[0].records["id/a"].Value, views[1].records["id/a"].Value; a != b {
			t.Fatalf("one member has %q, the other %q", a, b)
		}
	}
}

func testBalancer(t *testing.T, group *servers.MySQLGroup) {
	table := newTable()
	member := group.Members[0]
	dsn := strings.Replace(member.DSN(), member.Addr, group.BalancerAddr, 1)

	// Each connection that the pool hands out is a new one, to the next member.
	db := openDB(t, dsn)
	db.SetMaxIdleConns(0)
	var log logBuffer
	options := []store.Option{store.WithTTL(4 * time.Second), store.WithPollInterval(50 * time.Millisecond), log.option()}
	shared, err := mysql.New(db, table, options...)
	must(t, err)
	defer func() { _ = shared.Close() }()
	nodes := []*store.Cluster{shared, openNode(t, dsn+"?table="+table, options...), openNode(t, dsn+"?table="+table, options...)}

	// This takes longer than the TTL, after which New refreshes its connection.
	var token uint64
	for i, end := 0, time.Now().Add(6*time.Second); time.Now().Before(end); i++ {
		lease := acquire(t, nodes[i%len(nodes)], "job")
		if lease.Token() <= token {
			t.Fatalf("token %d follows token %d", lease.Token(), token)
		}
		token = lease.Token()
		must(t, lease.Release(t.Context()))
	}

	// On a busy machine a statement may time out, which costs the connection.
	if text := log.String(); strings.Contains(text, "new leases are paused") && !strings.Contains(text, "timed out") && !strings.Contains(text, "does not answer") {
		t.Errorf("the log is:\n%.3000s", text)
	}
}
