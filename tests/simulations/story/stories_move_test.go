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
				Program:  Program{Workers: []Worker{{ID: "worker"}}},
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
		Program:  Program{Workers: []Worker{{ID: "worker"}}},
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

// The node e looks alive during its rest, so the move is accepted. The child must run on while the holder
// waits for e to renew.
func TestMoveToADeadRestingNodeLeavesNoGap(t *testing.T) {
	playOn(t, servers, Story{
		Cluster:  Cluster{CrowdSize: 2},
		Program:  Program{Workers: []Worker{{ID: "worker"}}},
		Replicas: replicasOn("a", "b", "c", "d"),
		Events: []Event{
			{After: 20 * second, Action: Join{"e", oldVersion}},
			{After: 2 * second, Action: Kill{Replica: 4}},
			{After: 7 * second, Action: Request{Verb: Move, ID: "worker", To: "e"}},
		},
		Quiet:     2 * minute,
		IsTangled: true,
	}, func(t *testing.T, j *Journal) {
		runs := j.RunsOf("worker")
		if err := last(j.Commands).Err; err != nil || len(runs) != 2 {
			t.Fatalf("the move returns %v, and there are %d runs, want 2", err, len(runs))
		}
		if gap := runs[1].From - runs[0].To; gap > handOverTime {
			t.Errorf("no child runs for %v", gap)
		}
	})
}
