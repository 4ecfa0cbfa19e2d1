package gossip_test

import (
	"slices"
	"testing"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

// The netsplits of the original, derekkraan/highlander. Package highlander and TestConformance test
// its other behaviours.

// passRound makes each node acquire and release another id, a few times. By then, the nodes
// have handled all earlier messages.
func passRound(t testing.TB, nodes []*gossip.Cluster) {
	t.Helper()
	for range 3 {
		for _, c := range nodes {
			if err := acquire(t, c, "round").Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestNetsplitOfTwoBothRunThenOneCleansUp(t *testing.T) {
	t.Parallel()
	w := newDetectingWorld(t)
	nodes := w.cluster(2)
	s := newRecorder(t)
	for _, c := range nodes {
		s.wrap(c)
	}
	s.oneRuns()
	w.split(nodes[:1], nodes[1:])
	s.run(2)
	w.heal()
	left := s.oneRuns()
	w.see(2, nodes...)
	passRound(t, nodes)

	if s.oneRuns() != left {
		t.Errorf("the child has moved after the netsplit healed")
	}
	for _, c := range nodes {
		switch causes := s.endedBy(c.Node()); {
		case c.Node() == left && len(causes) > 0:
			t.Errorf("the one that is left was told to stop: %v", causes)
		case c.Node() != left && !isCause(causes, highlander.ErrConflict):
			t.Errorf("the other one cleaned up after %v, want one ErrConflict", causes)
		}
	}
}

// A node that stalls during the heal counts for neither side, so this needs a quiet machine. Package
// coordinator tests the rule in virtual time.
func TestNetsplitOfTenLeavesTheLargerSide(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	w := newDetectingWorld(t)
	nodes := w.cluster(10)
	s := newRecorder(t)
	for _, c := range nodes {
		s.wrap(c)
		s.oneRuns() // on the first node: the smaller side would wait before it takes over
	}
	small, large := nodes[:4], nodes[4:]
	w.split(small, large)
	for _, side := range [][]*gossip.Cluster{small, large} {
		s.await("one runs on each side", func() bool { return runningAmong(s, side) == 1 })
	}
	passRound(t, large) // the larger side counts the nodes that its coordinator has heard from
	w.heal()
	left := s.oneRuns()
	w.see(10, nodes...)
	passRound(t, nodes[3:5]) // one node of each side
	if !slices.ContainsFunc(large, func(c *gossip.Cluster) bool { return c.Node() == left }) {
		t.Errorf("the child of %s is left, want one of the larger side", left)
	}
	if s.oneRuns() != left {
		t.Errorf("the child has moved after the netsplit healed")
	}
	if conflicts := slices.ContainsFunc(nodes, func(c *gossip.Cluster) bool { return isCause(s.endedBy(c.Node()), highlander.ErrConflict) }); !conflicts || len(s.endedBy(left)) > 0 {
		t.Errorf("the children ended with %v, want one ErrConflict on the smaller side", s.ends)
	}
}

// runningAmong returns how many of the nodes run the child; s is locked.
func runningAmong(s *recorder, nodes []*gossip.Cluster) (count int) {
	for _, c := range nodes {
		if s.running[c.Node()] {
			count++
		}
	}
	return count
}
