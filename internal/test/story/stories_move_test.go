package story

import "testing"

// After the downtime, no node has watched the session of c for a TTL, so it has not been expired yet.
func TestMoveToANodeThatIsLongGone(t *testing.T) {
	playOn(t, servers, Story{
		Cluster:  Cluster{TTL: 12 * second},
		Program:  Program{Workers: []Worker{{Child: Child{ID: "worker"}}}},
		Replicas: replicasOn("a", "b", "c"),
		Events: []Event{
			{After: 5 * second, Action: Kill{Replica: 2}},
			{After: second, Action: Downtime{For: minute}},
			{After: 3 * second, Action: Request{Verb: Move, ID: "worker", To: "c"}},
		},
		Quiet: minute,
	}, func(t *testing.T, j *Journal) {
		if last(j.Commands).Err == nil {
			t.Error("the move is accepted")
		}
		if r := last(j.RunsOf("worker")); r.From > last(j.Commands).From {
			t.Error("the child has been stopped")
		}
	})
}
