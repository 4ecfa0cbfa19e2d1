package highlandertest

import (
	"sync"
	"time"

	"highlander"
)

// preemptionTime is enough for any cluster to ask for a move that is due. In a check that expects
// none, a slow machine can hide a fault, but cannot make the check fail.
const preemptionTime = 2 * time.Second

// placedLease is a lease with a channel that is closed when its holder is asked to move.
type placedLease struct {
	*checkedLease
	asked chan struct{}
}

func (s *script) acquirePlaced(node highlander.Cluster, id string, placement highlander.Placement) placedLease {
	s.t.Helper()
	asked := make(chan struct{})
	s.opts = highlander.AcquireOptions{Placement: placement, OnMove: sync.OnceFunc(func() { close(asked) })}
	return placedLease{s.acquire(node, id), asked}
}

func (s *script) startPlaced(node highlander.Cluster, id string, placement highlander.Placement) *waiter {
	s.opts = highlander.AcquireOptions{Placement: placement}
	defer func() { s.opts = highlander.AcquireOptions{} }()
	return s.start(node, id)
}

func (s *script) awaitMove(l placedLease, why string) {
	s.t.Helper()
	select {
	case <-l.asked:
	case <-s.ctx.Done():
		s.t.Fatalf("waited in vain: the holder is asked to move for %s", why)
	}
}

func (s *script) expectNoMove(l placedLease, within time.Duration, why string) {
	s.t.Helper()
	time.Sleep(within)
	select {
	case <-l.asked:
		s.t.Fatalf("the holder is asked to move for %s", why)
	default:
	}
}

// releaseAsFailed releases a lease whose child has failed too often.
func (s *script) releaseAsFailed(l *checkedLease) {
	s.t.Helper()
	l.SetCondition(highlander.Condition{Reason: highlander.ReasonFailed})
	s.release(l)
}

func place(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	l := s.acquirePlaced(a, "id", highlander.Placement{})

	goesLast := s.startPlaced(b, "id", highlander.Placement{Priority: 9, PreemptAfter: time.Millisecond, GoLastFor: time.Hour})
	s.awaitNext("id", b)
	usual := s.startPlaced(c, "id", highlander.Placement{Priority: 1})
	s.awaitNext("id", c)
	s.staysHeld(l.checkedLease, goesLast, usual)
	s.expectNoMove(l, 0, "a node that may not preempt it")

	goesLast.cancel(errEnough)
	goesLast.failsWith(errEnough)
	preempts := s.startPlaced(b, "id", highlander.Placement{Priority: 2, PreemptAfter: time.Millisecond})
	s.awaitNext("id", b)
	s.awaitMove(l, "a higher priority")
	s.staysHeld(l.checkedLease, usual, preempts)
	s.release(l.checkedLease)
	s.eachHasItsTurn(usual, preempts)
}

func preemptOnlyAsNext(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	l := s.acquirePlaced(a, "id", highlander.Placement{})
	next := s.startPlaced(b, "id", highlander.Placement{Priority: 10})
	s.awaitNext("id", b)

	s.startPlaced(c, "id", highlander.Placement{Priority: 5, PreemptAfter: time.Millisecond})
	s.expectNoMove(l, preemptionTime, "a node that is not next")

	next.cancel(errEnough)
	s.awaitMove(l, "the node that has become next")
}

func pinLease(s *script) {
	a, b := s.nodes[0], s.nodes[1]
	pin := func(id string) placedLease {
		l := s.acquirePlaced(a, id, highlander.Placement{})
		if !l.Pin() {
			s.t.Fatal("Pin refuses a lease that nobody has asked for")
		}
		s.startPlaced(b, id, highlander.Placement{Priority: 1, PreemptAfter: time.Millisecond})
		s.awaitNext(id, b)
		return l
	}
	preempted := pin("preempted")
	ordered := pin("ordered")
	s.expectNoMove(preempted, preemptionTime, "placement, though its lease is pinned")

	s.must(b.Move(s.ctx, "ordered", ""))
	s.awaitMove(ordered, "an operator")

	preempted.Unpin()
	s.awaitMove(preempted, "a higher priority, once it is unpinned")
	if preempted.Pin() {
		s.t.Error("Pin accepts a lease whose holder has been asked to move")
	}
}

func inheritDemotion(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	preferred := highlander.Placement{Priority: 9}
	failing := s.acquirePlaced(a, "id", preferred)
	holder := s.startPlaced(b, "id", highlander.Placement{})
	s.awaitNext("id", b)
	s.releaseAsFailed(failing.checkedLease)
	holder.lease()
	s.gone(a)
	s.close(a)

	restarted := s.open("a")
	s.startPlaced(restarted, "id", preferred)
	s.awaitNext("id", restarted)
	s.startPlaced(c, "id", highlander.Placement{})
	s.awaitNext("id", c)
}

// Otherwise one node would be next for all ids that fail together.
func countFailingID(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	spread := highlander.Placement{Spread: true}
	for _, id := range []string{"failing-1", "failing-2", "failing-3"} {
		s.releaseAsFailed(s.acquirePlaced(b, id, spread).checkedLease)
		s.acquirePlaced(a, id, spread)
	}
	s.acquirePlaced(c, "healthy", spread)

	s.acquirePlaced(b, "id", spread)
	s.startPlaced(a, "id", spread)
	s.awaitNext("id", a)
	s.startPlaced(c, "id", spread)
	s.awaitNext("id", c)
}
