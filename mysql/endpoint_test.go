package mysql_test

import (
	"strings"
	"testing"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/store"
)

// In CI, TestFailOvers of package compat covers this with whole nodes.
func TestAStoreFollowsANameThatMoves(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	server, ttl := sharedServer(t), store.WithTTL(endpoint.TTL)
	for name, silence := range endpoint.Silences {
		t.Run("Open/the old address "+name, func(t *testing.T) {
			t.Parallel()
			e := endpoint.New(t, server.Addr)
			endpoint.TestFailOver(t, e, silence, openStore(t, strings.Replace(server.URL(), server.Addr, e.Addr, 1)+"?table="+newTable(), ttl))
		})
		t.Run("New/the old address "+name, func(t *testing.T) {
			t.Parallel()
			e := endpoint.New(t, server.Addr)
			db := openDB(t, strings.Replace(server.DSN(), server.Addr, e.Addr, 1))
			endpoint.TestFailOver(t, e, silence, poolStore(t, db, newTable(), ttl))
		})
	}
}

func TestAProxyWithoutAServerIsNoRefusal(t *testing.T) {
	t.Parallel()
	netproxy.TestNoServer(t, func(addr string) store.Store { return openStore(t, "mysql://app@"+addr+"/app") })
}
