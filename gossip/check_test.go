package gossip_test

import (
	"context"
	"net"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// A proxy accepts connections during a netsplit, and so does the machine of a frozen node.
func TestAcceptedConnectionDoesNotSustainTheQuorum(t *testing.T) {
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

	receive(t, lease.Done(), "the end of the lease")
}

// A check can succeed where every ping is lost.
func TestChecksSustainTheQuorumWithoutPings(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	w.config.Quorum = 2
	nodes := w.cluster(3)
	lease := acquire(t, nodes[0], "id")
	w.faults[nodes[0]].SetNoise(noise{Lost: 1})

	for extended := lease.Expires().Add(coordinator.PeerTimeout); lease.Expires().Before(extended); {
		select {
		case <-lease.Done():
			t.Fatalf("the lease has ended: %v", lease.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// No stream connects the follower with the remaining nodes, so only its goodbye tells them that its child has stopped.
func TestGoodbyeEndsTheWaitForANodeThatLeavesWithItsCoordinator(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config.Quorum = 3
	nodes := w.cluster(5)
	oldest, remaining, follower := nodes[0], nodes[1:4], nodes[4]
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	opts := highlander.AcquireOptions{StopWithin: time.Hour} // a wait would outlast the test
	_, err := follower.Acquire(ctx, "id", opts)
	suite.Must(t, err)

	w.faults[follower].Refuse(addrsOf(nodes[:4])...)
	for _, c := range remaining {
		w.faults[c].Refuse(follower.Addr()) // a node that is closing would answer a check with the same news
	}
	suite.Must(t, oldest.Close())
	suite.Must(t, follower.Close())
	if _, err := remaining[0].Acquire(ctx, "id", opts); err != nil {
		t.Errorf("the id of the node that has left is not granted: %v", err)
	}
}

func TestStreamThatALiveNodeClosesProvesNoEnd(t *testing.T) {
	t.Parallel()
	key := make([]byte, 16)
	for name, closeStream := range map[string]func(*gossip.Cluster){
		"it reconnects":   (*gossip.Cluster).Reconnect,
		"its keys change": func(c *gossip.Cluster) { c.UseKeys(key, make([]byte, 32)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newQuorumWorld(t)
			w.config.Keys = [][]byte{key}
			testStreamThatALiveNodeCloses(t, w, closeStream)
		})
	}
}

func testStreamThatALiveNodeCloses(t *testing.T, w *world, closeStream func(*gossip.Cluster)) {
	nodes := w.cluster(3)
	oldest, holder := nodes[0], nodes[2]
	lease := acquire(t, holder, "id")
	w.awaitLog(lifelineIsOpen, 4)

	// The holder closes its stream and cannot open another, while a firewall makes it look dead.
	w.faults[holder].Refuse(oldest.Addr(), nodes[1].Addr())
	w.faults[oldest].Refuse(holder.Addr(), nodes[1].Addr())
	w.faults[oldest].RefuseProbes()
	closeStream(holder)
	if !w.faults[oldest].AwaitRefusals(t.Context(), 6) {
		t.Fatal("the coordinator does not check the holder")
	}
	if lines := w.logged("has ended"); len(lines) > 0 {
		t.Errorf("the log says %q", lines)
	}

	w.faults[holder].Refuse()
	acquire(t, holder, "other")
	held(t, lease)
}
