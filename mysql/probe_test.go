package mysql_test

import (
	"strings"
	"testing"

	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/mysql"
	"highlander/store"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	old, next := startServer(t), sharedServer(t)
	for name, tt := range map[string]struct {
		open      func(dsn, table string) (*store.Cluster, error)
		rejection string
	}{
		"own":    {func(dsn, table string) (*store.Cluster, error) { return mysql.Open(dsn + "?table=" + table) }, "password expire"},
		"shared": {func(dsn, table string) (*store.Cluster, error) { return mysql.New(openDB(t, dsn), table) }, "identified by 'other'"},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable()
			user := "probe_" + table
			admin(t, old, "set global read_only = 0")
			for _, server := range []*servers.MySQL{old, next} {
				admin(t, server, "create user "+user, strings.TrimRight(mysql.Schema(table), ";\n"), "grant select, insert, update, delete on app."+table+" to "+user)
			}
			slowserver.Pair{
				Old: old.Addr, New: next.Addr,
				Open: func(addr string) store.Store {
					cluster, err := tt.open(user+"@tcp("+addr+")/app", table)
					must(t, err)
					return cluster.Store()
				},
				MakeReadOnly: func() { admin(t, old, "set global read_only = 1") },
				RejectLogins: func() { admin(t, old, "alter user "+user+" "+tt.rejection) },
			}.TestProbes(t)
		})
	}
}

// MariaDB accepts a login with an expired password, so a useless new connection could replace the working
// one.
func TestLeaseOutlastsAStallWithAnExpiredPassword(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := "expired_" + table
	admin(t, server, "create user "+user, "grant all on app.* to "+user)
	proxy, err := netproxy.New(server.Addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	slowserver.Server{
		Proxy: proxy,
		Open: func(opts ...store.Option) (*store.Cluster, error) {
			return mysql.Open(user+"@tcp("+proxy.Addr()+")/app?table="+table, opts...)
		},
		Fill: func() { admin(t, server, "alter user "+user+" password expire") },
	}.TestFull(t)
}
