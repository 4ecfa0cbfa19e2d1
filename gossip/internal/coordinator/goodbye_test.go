package coordinator

import (
	"testing"

	"highlander"
)

// A goodbye is a packet, so it may arrive before the last messages on the sender's stream.
func TestGoodbyeDoesNotOvertakeAnOpenStream(t *testing.T) {
	for name, leavingIndex := range map[string]int{"the coordinator leaves": 0, "a follower leaves": 1} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, 2)
			nodes := []*process{f.add(), f.add()}
			leaving, remaining := nodes[leavingIndex], nodes[1-leavingIndex]
			f.queue(leaving, remaining)
			f.loads(leaving, "")

			f.startSave(leaving, "last")
			remaining.input(func() { remaining.node.Leaving(leaving.name) })
			if remaining.node.HasEnded(leaving.name) {
				t.Fatal("the goodbye has dropped a node whose save is still on its stream")
			}
			f.leave(leaving)
			f.loads(remaining, "last")
		})
	}
}

func TestStalledSuccessorRecordsNoLeaseWhoseGrantItHasDropped(t *testing.T) {
	n, oldest := New(Peer{Name: "b", Born: 2, Patience: patience}, 0, PeerTimeout), Peer{Name: "a", Born: 1}
	n.Advance(sec)
	n.Listed(oldest)
	number, upstream, won := n.Acquire("id", highlander.AcquireOptions{}), n.Ready().Dial[0].Stream, n.Clock()

	n.Advance(3 * sec)
	n.Idled(2 * sec)
	n.Receive(upstream, Message{Clock: won, Claims: []Claim{{Number: number, Token: 1, Won: won}}})
	n.Receive(upstream, Message{Clock: won, Records: []Record{{ID: "id", Last: LastLease{Node: "b", Won: won, Stamp: won}}}})
	n.Left(oldest.Name)
	n.Ready()
	if ids, _, _ := n.Inspect(0); len(ids) != 1 || len(ids[0].History) > 0 {
		t.Errorf("the successor lists %+v, want one id without a history", ids)
	}
}
