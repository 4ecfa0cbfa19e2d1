package gossip_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

func TestLeaseEndsWithTheQuorumBeforeTheNextBegins(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	w.config.Quorum = 2
	nodes := w.cluster(3)
	opts := highlander.AcquireOptions{StopWithin: 3 * time.Second}
	first, err := nodes[0].Acquire(t.Context(), "id", opts)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[1].Lookup(t.Context(), "id"); err != nil {
		t.Fatal(err)
	}

	w.cut(nodes[:1], nodes[1:])
	if _, err := nodes[1].Acquire(t.Context(), "id", opts); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	receive(t, first.Done(), "the end of the first lease")
	if expires := first.Expires(); !errors.Is(first.Err(), highlander.ErrLeaseLost) || expires.IsZero() || expires.After(began) {
		t.Errorf("the first lease has ended with %v and expires at %v; the next has begun at %v", first.Err(), expires, began)
	}
	if err := first.Save(t.Context(), []byte("late")); !errors.Is(err, highlander.ErrLeaseLost) {
		t.Errorf("a save with the first lease returns %v", err)
	}
	w.awaitLog("this node has lost its quorum", 1)
	awaitMissing(t, nodes[0], 2, "waits for its quorum")

	// On a busy machine, the wait for "id" can be over before the new coordinator has all claims.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	waiting.Go(func() {
		if _, err := nodes[1].Acquire(ctx, "slow", highlander.AcquireOptions{StopWithin: time.Hour}); err == nil {
			t.Error("an id is granted while the missing node may still be stopping its child")
		}
	})
	w.awaitLog("free ids wait until", 1)
}

// The answer to a check would count for the quorum of the shunned node.
func TestShunnedNodeGetsNoAnswerToItsCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config.Quorum = 2
	nodes := w.cluster(3)
	for end := time.Now().Add(patience); time.Now().Before(end); { // the coordinator's next report ends the shunning
		nodes[1].Shun(nodes[2])
		if isReached, _ := nodes[2].Reach(nodes[1]); !isReached {
			return
		}
	}
	t.Error("the checks are answered")
}

func TestLookPrefersTheSideWithTheQuorum(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config.Quorum = 2
	alone, first := w.join("alone"), w.join("first")
	second := w.join("second", first)
	acquire(t, w.join("third", first), "id")

	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	for answers := 0; answers < 5; { // either node may answer first
		began := time.Now()
		view, err := gossip.Look(ctx, gossip.Config{Join: []string{alone.Addr(), second.Addr()}})
		switch {
		case err == nil && len(view.Members) == 3:
			answers++
		case err != nil || time.Since(began) < time.Second: // Look waits only that long for a busy member
			t.Fatalf("Look returns %+v, %v", view, err)
		}
	}
}

func TestQuorumsThatAllowTwoChildrenAreReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config = gossip.Config{Quorum: 1}
	first := w.join("first")
	w.config.Quorum = 2
	w.join("second", first)

	const want = "quorum=1 is set, while other nodes have quorum=2"
	w.awaitLog(want, 1)
	awaitWarning(t, first, first, want)
}

func TestFirstNodeWithAQuorumSaysThatItWaits(t *testing.T) {
	t.Parallel()
	w, nobody := newWorld(t), bind(t, 0)
	suite.Must(t, nobody.port.Close())
	_, err := w.tryJoinAs(t.Context(), gossip.Config{Quorum: 2}.StartingAlone(), bind(t, 0), "first", addrOf(nobody))
	suite.Must(t, err)

	w.awaitLog("this node waits for its quorum", 1)
	if lines := w.logged("level=WARN msg=\"no other node"); len(lines) > 0 {
		t.Errorf("the log has %q", lines)
	}
}
