package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// These tests show that the rules allow for a known limit of the product, and for no more than that.

// expectVerdict requires a violation with the given text if want is true, and otherwise no violation at all.
func expectVerdict(t *testing.T, j *Journal, text string, want bool) {
	t.Helper()
	violations := Check(j)
	switch {
	case !want && len(violations) > 0:
		t.Error(Report(j, violations))
	case want && !slices.ContainsFunc(violations, func(v Violation) bool { return strings.Contains(v.Text, text) }):
		t.Errorf("no rule reports %q; the violations are %v\n%v", text, violations, j)
	}
}

// The node extends its leases for the slow worker, so the other worker rides out an outage of almost 49 s.
func TestCallMayBeDroppedOnlyIfTheChildCanRideTheOutageOut(t *testing.T) {
	t.Parallel()
	for outage, isStopped := range map[time.Duration]bool{46 * second: false, 50 * second: true} {
		j := Play(t, Story{
			Cluster: Cluster{Kind: Notifying, TTL: 20 * second, RideOut: 40 * second},
			Program: Program{
				Workers:  []Worker{{Child: Child{ID: "slow", Shutdown: 20 * second}}, {Child: Child{ID: "fast", Shutdown: second}}},
				Messages: true,
			},
			Replicas: replicasOn("a"),
			Events:   []Event{{After: 5 * second, Action: Refuse{outage}}},
			Quiet:    minute,
		})
		if got := j.RunsOf("fast")[0].Told != Never; got != isStopped {
			t.Fatalf("the worker is stopped: %v, want %v\n%v", got, isStopped, j)
		}

		j.Calls = filter(j.Calls, func(m *Message) bool { return m.ID != "fast" })
		expectVerdict(t, j, "never hears of", isStopped)
	}
}

// Six nodes are three times the size of this crowd, so two answers of a resting node take 3.6 s.
func TestRollCallOfACrowdMayTakeTwoAnswers(t *testing.T) {
	t.Parallel()
	j := Play(t, Story{
		Cluster:  Cluster{Kind: Notifying, CrowdSize: 2},
		Program:  Program{Workers: []Worker{{Child: Child{ID: "worker"}}}},
		Replicas: replicasOn("a", "b", "c", "d", "e", "f"),
		Events:   []Event{{After: 10 * second, Action: SwitchOver{20 * second}}},
		Quiet:    30 * second,
	})
	for delay, isLate := range map[time.Duration]bool{7 * second: false, 8 * second: true} {
		last(j.Runs).From = j.SwitchOvers[0].To + delay
		expectVerdict(t, j, "runs nowhere", isLate)
	}
}

// The machine c returns after 6 s, when b still lists some of its old nodes.
func TestWaitMayBeginWhenNewNodesFindTheirPredecessorsEnded(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	j := Play(t, Story{
		Cluster:  Cluster{Kind: Embedded},
		Program:  Program{Workers: []Worker{{Child: Child{ID: "worker"}}}},
		Replicas: replicasOn("a", "a", "c"),
		Events:   []Event{{After: 5 * second, Action: PowerFailure{map[Host]time.Duration{"a": 26 * second, "c": 6 * second}}}},
		Quiet:    second,
	})
	for delay, isLate := range map[time.Duration]bool{21900 * ms: false, 24 * second: true} {
		last(j.Runs).From = j.Events[0].From + delay
		expectVerdict(t, j, "runs nowhere", isLate)
	}
}

func TestStatusMayAdviseToForgetOnlyIfEndedProcessesFillTheHistory(t *testing.T) {
	t.Parallel()
	visit := []Event{{After: 10 * second, Action: Join{"b", oldVersion}}, {After: 10 * second, Action: Leave{1}}}
	j := Play(t, Story{
		Cluster:  Cluster{Kind: InMemory},
		Program:  ineligibleOnB,
		Replicas: replicasOn("b"),
		Events:   slices.Repeat(visit, historyLength),
		Quiet:    10 * second,
	})
	expectVerdict(t, j, "status advises", false)

	worker := &last(j.Snapshots).IDs[0]
	worker.History = worker.History[:historyLength-1]
	expectVerdict(t, j, "status advises", true)
}
