package story

import "testing"

func TestMoveToADeadNodeIsRefused(t *testing.T) {
	for name, events := range map[string][]Event{
		// No node has watched the session of c for a TTL, so it has not been expired yet.
		"after a downtime": {
			{After: 5 * second, Action: Kill{Replica: 2}},
			{After: second, Action: Downtime{For: 2 * minute}},
			{After: 3 * second, Action: Request{Verb: Move, ID: "worker", To: "c"}},
		},
		"silent for less than its TTL": {
			{After: 5 * second, Action: Kill{Replica: 2}},
			{After: 32 * second, Action: Request{Verb: Move, ID: "worker", To: "c"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			playOn(t, servers, Story{
				Cluster:  Cluster{TTL: minute},
				Program:  Program{Workers: []Worker{{Child: Child{ID: "worker"}}}},
				Replicas: replicasOn("a", "b", "c"),
				Events:   events,
				Quiet:    3 * minute,
			}, func(t *testing.T, j *Journal) {
				if last(j.Commands).Err == nil {
					t.Error("the move is accepted")
				}
				if r := last(j.RunsOf("worker")); r.From > last(j.Commands).From {
					t.Error("the child has been stopped")
				}
			})
		})
	}
}

func TestMoveToAHostIgnoresItsDeadNode(t *testing.T) {
	playOn(t, servers, Story{
		Cluster:  Cluster{TTL: minute},
		Program:  Program{Workers: []Worker{{Child: Child{ID: "worker"}}}},
		Replicas: replicasOn("a", "b", "b"),
		Events: []Event{
			{After: 5 * second, Action: Kill{Replica: 2}},
			{After: 32 * second, Action: Request{Verb: Move, ID: "worker", To: "b"}},
		},
		Quiet: 3 * minute,
	}, func(t *testing.T, j *Journal) {
		if err, on := last(j.Commands).Err, last(j.Runs).Process.Host; err != nil || on != "b" {
			t.Errorf("the move returns %v, and the child runs on %s", err, on)
		}
	})
}
