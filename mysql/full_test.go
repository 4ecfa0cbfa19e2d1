package mysql_test

import (
	"testing"

	"highlander/internal/test/slowserver"
	"highlander/store"
)

func TestNodeKeepsItsConnectionWhenAFullServerStalls(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := "full_" + table
	admin(t, server, "create user "+user+" with max_user_connections 10", "grant all on app.* to "+user)
	must(t, openDB(t, user+"@tcp("+server.Addr+")/app").PingContext(t.Context())) // the application's connection
	slowserver.TestFullSQLServer(t, server.Addr,
		func(addr string) *store.Cluster { return openNode(t, user+"@tcp("+addr+")/app?table="+table) },
		// Without the flush, MySQL 5.7 keeps the old limit for as long as the user is connected.
		func() { admin(t, server, "alter user "+user+" with max_user_connections 1", "flush privileges") })
}
