package mysql_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/mysql"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	server := startServer(t)
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		table := newTable()
		f := netproxy.Fixture(t, server, server.Addr, 2500*time.Millisecond, func(addr string, options ...store.Option) (*store.Cluster, error) {
			return mysql.Open(strings.Replace(server.URL(), server.Addr, addr, 1)+"?poll=10ms&table="+table, options...)
		})

		harm := func(name, sql string) highlandertest.Fault {
			return highlandertest.Fault{Name: name, Do: func(t *testing.T, _ highlander.Cluster, id string) func() {
				admin(t, server, strings.NewReplacer("$table", table, "$id", id).Replace(sql))
				return func() {}
			}}
		}
		f.Faults = append(f.Faults,
			highlandertest.Fault{Name: "the credentials are denied", Do: func(t *testing.T, _ highlander.Cluster, _ string) func() {
				admin(t, server, "alter user app identified by 'changed'")
				killConnections(t, server, servers.MySQLUser)
				return func() { admin(t, server, "alter user app identified by 'secret'") }
			}},
			highlandertest.Fault{Name: "the server is read-only", Do: func(t *testing.T, _ highlander.Cluster, _ string) func() {
				admin(t, server, "set global read_only = 1")
				return func() { admin(t, server, "set global read_only = 0") }
			}},
		)
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL,
			harm("its record is overwritten", "update $table set value = 'mine!' where record_key = 'id/$id'"),
			harm("its record is deleted", "delete from $table where record_key = 'id/$id'"),
			harm("the table is truncated", "truncate $table"),
			harm("the table is dropped", "drop table $table"),
		)...)
		return f
	})
}

// killConnections ends all connections of a user.
func killConnections(t *testing.T, server *servers.MySQL, user string) {
	t.Helper()
	db := openDB(t, server.AdminDSN())
	rows, err := db.Query("select id from information_schema.processlist where user = ?", user)
	must(t, err)
	for rows.Next() {
		var id int
		must(t, rows.Scan(&id))
		_, _ = db.Exec(fmt.Sprint("kill ", id)) // it may have ended already
	}
	must(t, rows.Err())
	must(t, db.Close())
}
