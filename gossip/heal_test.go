package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

// Neither node has the other in Config.Join, but each remembers the other's address.
func TestNetsplitHealsBetweenNodesThatAreNoSeeds(t *testing.T) {
	t.Parallel()
	w := newDetectingWorld(t)
	seed := w.join("seed")
	a, b := w.join("a", seed), w.join("b", seed)
	w.see(3, seed, a, b)
	seed.Close()
	w.see(2, a, b)
	s := newRecorder(t)
	s.wrap(a)
	s.wrap(b)
	w.cut([]*gossip.Cluster{a}, []*gossip.Cluster{b})
	s.run(2)
	w.see(1, a, b)
	w.heal()
	s.oneRuns()
	w.see(2, a, b)
}

// memberlist still reaches the two nodes through the third, so it never reports them as new.
func TestNodesThatTimedEachOtherOutMeetThroughARelay(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	w.config.Quorum = 2
	nodes := w.cluster(3)
	pair, relay := nodes[:2], nodes[2]
	passRound(t, nodes) // so that all streams are open

	w.cut(pair[:1], pair[1:])
	for _, c := range pair {
		w.faults[c].Refuse(relay.Addr())
	}
	w.seeNot(pair[0], pair[1])
	w.seeNot(pair[1], pair[0])
	// More refusals than the checks that began before the time-out can cause.
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if !w.faults[pair[0]].AwaitRefusals(ctx, 3) {
		t.Fatal("the coordinator does not look for the missing node through the relay")
	}

	for _, c := range pair {
		w.faults[c].Refuse()
	}
	w.see(3, nodes...)
	passRound(t, nodes)
}

// In a network that loses, repeats and delays packets, tokens still grow, and each Acquire
// returns.
func TestNoisyNetwork(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	for _, c := range nodes {
		w.faults[c].SetNoise(noise{Lost: 0.2, Doubled: 0.2, MaxDelay: 20 * time.Millisecond})
	}
	for round := range 5 {
		var last highlander.Lease
		for _, c := range nodes {
			l := acquire(t, c, fmt.Sprint("id", round))
			if last != nil && l.Token() <= last.Token() {
				t.Errorf("token %d after %d", l.Token(), last.Token())
			}
			if err := l.Err(); err != nil && !errors.Is(err, highlander.ErrConflict) {
				t.Error(err)
			}
			l.Release(t.Context())
			last = l
		}
	}
}

// The nodes notice a link that is dead in one direction, and form one cluster again when the
// link heals.
func TestOneWayCutHeals(t *testing.T) {
	t.Parallel()
	w := newDetectingWorld(t)
	nodes := w.cluster(3)
	s := newRecorder(t)
	for _, c := range nodes {
		s.wrap(c)
	}
	s.oneRuns()
	w.cutOneWay(nodes[:1], nodes[1:])
	for _, c := range nodes[1:] {
		w.seeNot(c, nodes[0])
	}
	s.await("a child among those who hear each other", func() bool { return runningAmong(s, nodes[1:]) == 1 })
	w.heal()
	w.see(3, nodes...)
	s.oneRuns()
	passRound(t, nodes)
	s.oneRuns()
}

// Two clusters with the default label and without keys must not merge.
func TestOtherClusterAtTheAddressOfADeadNodeStaysApart(t *testing.T) {
	t.Parallel()
	w := newDetectingWorld(t)
	ours := w.join("ours")
	dead := w.join("dead", ours)
	w.see(2, ours, dead)
	addr := dead.Addr()
	dead.Crash()
	w.see(1, ours)
	// Late news of its joining can make the node a member again for a moment, and a packet names no receiver.
	w.faults[ours].SetNoise(noise{Lost: 1})
	theirs, err := w.tryJoin(t.Context(), bind(t, portOf(t, addr)), "theirs")
	if err != nil {
		t.Fatal(err)
	}
	ours.LookForLost(addr, dead.Node())
	w.see(1, ours, theirs)
}
