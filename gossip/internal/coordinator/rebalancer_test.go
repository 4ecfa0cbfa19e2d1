package coordinator

import (
	"testing"
	"time"
)

// No event marks the end of a probation, so the rebalancer has to schedule a pass for it.
func TestRebalancerEndsAProbationOnTime(t *testing.T) {
	l, r := newList(), newRebalancer()
	e := l.add(newPeer(Peer{Name: "a"}, 0), Claim{Number: 1, ID: "id", Token: 1, Placement: spread})
	r.watch(e, spread)
	e.holder().setProbation(int64(time.Minute), clock{})

	for _, now := range []time.Duration{0, time.Minute - ms, time.Minute} {
		r.step(&l, 0, clock{now: now})
		if got, want := e.holder().holderRank().Probation, now < time.Minute; got != want {
			t.Errorf("at %v, the lease is on probation: %t, want %t", now, got, want)
		}
	}
}
