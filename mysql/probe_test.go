package mysql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"regexp"
	"strings"
	"testing"

	mysqldriver "github.com/go-sql-driver/mysql"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/internal/test/slowserver"
	"highlander/mysql"
	"highlander/store"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	old, next := startServer(t), sharedServer(t)
	for name, open := range map[string]func(dsn, table string) (*store.Cluster, error){
		"own":    func(dsn, table string) (*store.Cluster, error) { return mysql.Open(dsn + "?table=" + table) },
		"shared": func(dsn, table string) (*store.Cluster, error) { return mysql.New(openDB(t, dsn), table) },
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
					cluster, err := open(user+"@tcp("+addr+")/app", table)
					must(t, err)
					return cluster.Store()
				},
				MakeReadOnly: func() { admin(t, old, "set global read_only = 1") },
				RejectLogins: func() { admin(t, old, "alter user "+user+" identified by 'other'") },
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

func probe(t *testing.T, s store.Store) error {
	return s.(hooks.Prober).Probe(t.Context(), func(hooks.Answer) bool { return false })
}

func TestOnlyAWrongPasswordEndsTheProbes(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, refusal := range []string{"alter user %s account lock", "alter user %s password expire", "revoke all on app.* from %s"} {
		user := "refused_" + newTable()
		admin(t, server, "create user "+user, "grant all on app.* to "+user, fmt.Sprintf(refusal, user))
		if err := probe(t, openStore(t, user+"@tcp("+server.Addr+")/app")); err == nil || servererr.IsDenied(err) {
			t.Errorf("%s: got the error %v", refusal, err)
		}
	}
}

// xtraDB makes a server show the variables of Percona XtraDB Cluster.
type xtraDB struct {
	driver.Connector
	provider string
}

func (x xtraDB) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := x.Connector.Connect(ctx)
	return xtraDBConn{conn, x.provider}, err
}

type xtraDBConn struct {
	driver.Conn
	provider string
}

var showSessionVariables = regexp.MustCompile(`^show (session )?variables`)

func (c xtraDBConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	global := "select 'wsrep_provider' as variable_name, '" + c.provider + "' as value"
	query = strings.Replace(query, "show global variables", "select * from ("+global+") v", 1)
	query = showSessionVariables.ReplaceAllLiteralString(query, "select * from ("+global+" union select 'wsrep_on', 'ON') v")
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, query, args)
}

// A probe that reaches a lagging member of a group would take it for a new primary.
func TestXtraDBIsProbedOnlyOutsideAGroup(t *testing.T) {
	t.Parallel()
	connector, err := mysqldriver.MySQLDriver{}.OpenConnector(sharedServer(t).DSN())
	must(t, err)
	for provider, want := range map[string]bool{"/usr/lib/galera4/libgalera_smm.so": false, "none": true} {
		db := sql.OpenDB(xtraDB{connector, provider})
		t.Cleanup(func() { must(t, db.Close()) })
		s := poolStore(t, db, newTable())
		watch(t, s).put("id/a", "1") // a server without records has no name
		if probes := s.(hooks.Prober).Server() != ""; probes != want {
			t.Errorf("with wsrep_provider=%s, the node probes: %v", provider, probes)
		}
	}
}
