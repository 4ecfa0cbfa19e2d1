package slowserver

import (
	"context"
	"testing"
	"time"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/store"
)

// TestFullSQLServer checks that a node goes on working when a server that accepts no login stalls for longer
// than the node's time-outs. open returns a node with a TTL of at least 12 s, and fill makes the server full.
func TestFullSQLServer(t *testing.T, addr string, open func(addr string) *store.Cluster, fill func()) {
	t.Helper()
	proxy, err := netproxy.New(addr)
	suite.Must(t, err)
	t.Cleanup(proxy.Close)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	node := open(proxy.Addr())
	lease, err := node.Acquire(ctx, "before", highlander.AcquireOptions{})
	suite.Must(t, err)

	fill()
	proxy.Stall(5500 * time.Millisecond)
	_, err = node.Acquire(ctx, "after", highlander.AcquireOptions{})
	suite.Must(t, err)
	suite.Must(t, lease.Err())

	if _, err := open(addr).Holders(ctx); servererr.CauseOf(err) != servererr.Full {
		t.Errorf("a new node does not find the server full: %v", err)
	}
}
