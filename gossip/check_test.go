package gossip_test

import (
	"net"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func TestFrozenNodeSustainsTheQuorum(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	w.config.Quorum = 2
	nodes := w.cluster(2)
	lease := acquire(t, nodes[0], "id")

	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	suite.Must(t, err)
	defer func() { _ = frozen.Close() }()
	w.faults[nodes[0]].Redirect(nodes[1].Addr(), frozen.Addr().String())
	w.cut(nodes[:1], nodes[1:])

	for extended := lease.Expires().Add(3 * time.Second); lease.Expires().Before(extended); {
		select {
		case <-lease.Done():
			t.Fatalf("the lease has ended: %v", lease.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
}
