package story

import (
	"slices"
	"testing"

	"highlander"
	"highlander/internal/ops/problems"
)

var ineligibleOnB = Program{Workers: []Worker{{Child: Child{ID: "worker", Ineligible: []Host{"b"}}}}}

// mustEndWithARecord checks that the last lease was that of an ineligible replica, and ended a while ago.
func mustEndWithARecord(t *testing.T, j *Journal) {
	t.Helper()
	end := last(j.Snapshots).Status("worker").History[0]
	if at := end.Time.Sub(epoch); end.Reason != highlander.ReasonIneligible || at > j.Quiet.To-10*second {
		t.Errorf("the last lease has ended at %s as %q", clock(at), end.Reason)
	}
}

func TestStatusGivesTheErrorOfTheCheckAfterTheLastEligibleReplicaHasLeft(t *testing.T) {
	s := Story{
		Program:  ineligibleOnB,
		Replicas: replicasOn("a", "b", "b"),
		Events:   []Event{{After: 20 * second, Action: Leave{0}}},
		Quiet:    40 * second,
	}
	playOn(t, withEmbedded(), s, mustEndWithARecord)
}

// With many replicas and a slow server, a replica sees the lease that another takes to record its error.
func TestIneligibleReplicasDoNotTakeTheLeaseInTurn(t *testing.T) {
	s := Story{
		Cluster:  Cluster{Latency: 150 * ms},
		Program:  ineligibleOnB,
		Replicas: slices.Repeat(replicasOn("b"), 16),
		Quiet:    minute,
	}
	playOn(t, []Kind{Polling}, s, mustEndWithARecord)
}

// The error of b's check is stored between the kill and the record of the interrupted run. The late tick
// then succeeds before b's next round.
func TestRunThatWasKilledOnTheOnlyEligibleReplicaIsReported(t *testing.T) {
	job := Job{Child: Child{ID: "job", Ineligible: []Host{"b"}}, Every: 15 * second, Takes: second}
	s := Story{
		Program:  Program{Jobs: []Job{job}, Messages: true},
		Replicas: replicasOn("b", "a"),
		Events:   []Event{{After: 30 * second, Action: Kill{Replica: 1, RestartAfter: 18100 * ms}}},
		Quiet:    minute,
	}
	playOn(t, []Kind{InMemory}, s, expectOneIncident("job", problems.RunFailed))
}
