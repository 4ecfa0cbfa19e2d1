package story

import (
	"slices"
	"strings"
	"testing"

	"highlander/internal/ops/problems"
)

var ineligibleOnB = Program{Workers: []Worker{{ID: "worker", Ineligible: []Host{"b"}}}}

// mustEndWithTheError checks that the worker has no holder at the end, and that status says why.
func mustEndWithTheError(t *testing.T, j *Journal) {
	t.Helper()
	end := last(j.Snapshots)
	if p, _ := problems.Assess(end.Report, epoch.Add(end.At)).ProblemOf("worker"); p.Kind != problems.NoHolder || !strings.HasSuffix(p.Text(), errNoMount.Error()) {
		t.Errorf("status shows %q", p.Text())
	}
}

func TestStatusGivesTheErrorOfTheCheckAfterTheLastEligibleReplicaHasLeft(t *testing.T) {
	s := Story{
		Program:  ineligibleOnB,
		Replicas: replicasOn("a", "b", "b"),
		Events:   []Event{{After: 20 * second, Action: Leave{0}}},
		Quiet:    40 * second,
	}
	playOn(t, withEmbedded(), s, mustEndWithTheError)
}

func TestStatusGivesTheErrorOfACrowdThatWasNeverEligible(t *testing.T) {
	s := Story{
		Cluster:  Cluster{Latency: 150 * ms},
		Program:  ineligibleOnB,
		Replicas: slices.Repeat(replicasOn("b"), 16),
		Quiet:    minute,
	}
	playOn(t, []Kind{Polling}, s, mustEndWithTheError)
}

func TestIneligibleReplicaDoesNotHideThatTheOnlyHolderKeepsDying(t *testing.T) {
	program := ineligibleOnB
	program.Messages = true
	s := Story{
		Program:  program,
		Replicas: replicasOn("b", "a"),
		Events:   slices.Repeat([]Event{{After: 5 * second, Action: Kill{Replica: 1, RestartAfter: 21 * second}}}, 4),
		Quiet:    10 * minute,
	}
	playOn(t, []Kind{InMemory}, s, expectOneIncident("worker", problems.CrashLoop))
}

// The late tick succeeds before b's next round.
func TestRunThatWasKilledOnTheOnlyEligibleReplicaIsReported(t *testing.T) {
	job := Job{ID: "job", Ineligible: []Host{"b"}, Every: 15 * second, Takes: second}
	s := Story{
		Program:  Program{Jobs: []Job{job}, Messages: true},
		Replicas: replicasOn("b", "a"),
		Events:   []Event{{After: 30 * second, Action: Kill{Replica: 1, RestartAfter: 18100 * ms}}},
		Quiet:    minute,
	}
	playOn(t, []Kind{InMemory}, s, expectOneIncident("job", problems.RunFailed))
}
