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
	if want {
		expectFinding(t, j, text, true)
	} else if violations := Check(j); len(violations) > 0 {
		t.Error(Report(j, violations))
	}
}

// expectFinding is like expectVerdict, but ignores the violations that do not contain the text.
func expectFinding(t *testing.T, j *Journal, text string, want bool) {
	t.Helper()
	violations := Check(j)
	if got := slices.ContainsFunc(violations, func(v Violation) bool { return strings.Contains(v.Text, text) }); got != want {
		t.Errorf("a rule reports %q: %v, want %v; the violations are %v\n%v", text, got, want, violations, j)
	}
}

// With this CrowdSize, six nodes answer as slowly as 90 do by default: two answers take 3.6 s.
func TestRollCallOfACrowdMayTakeTwoAnswers(t *testing.T) {
	t.Parallel()
	j := Play(t, Story{
		Cluster:  Cluster{Kind: Notifying, CrowdSize: 1},
		Program:  Program{Workers: []Worker{{ID: "worker"}}},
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
		Program:  Program{Workers: []Worker{{ID: "worker"}}},
		Replicas: replicasOn("a", "a", "c"),
		Events:   []Event{{After: 5 * second, Action: PowerFailure{map[Host]time.Duration{"a": 26 * second, "c": 6 * second}}}},
		Quiet:    second,
	})
	for delay, isLate := range map[time.Duration]bool{25900 * ms: false, 28 * second: true} {
		last(j.Runs).From = j.Events[0].From + delay
		expectVerdict(t, j, "runs nowhere", isLate)
	}
}

func TestStatusMayShowTheCopyOfADeadNodeOnlyForItsRestAndATTL(t *testing.T) {
	t.Parallel()
	j := Play(t, Story{
		Cluster:  Cluster{Kind: Notifying, CrowdSize: 2},
		Program:  Program{Crontab: &Crontab{Lines: []Line{{ID: "line", Every: minute, Takes: second}}}},
		Replicas: replicasOn("a", "b", "c", "d", "e"),
		Events: []Event{
			{After: 10 * second, Action: Join{"f", oldVersion}}, // neither the holder nor the heir
			{After: 10 * second, Action: Spoil{Replica: 5}},
			{After: 5 * second, Action: Kill{Replica: 5}},
		},
		Quiet: 20 * second,
	})
	j.Snapshots[3].Members = j.Snapshots[2].Members
	killed := last(j.Processes)
	for rest, isWrong := range map[time.Duration]bool{12 * second: false, 3 * second: true} {
		j.Rests = []Rest{{Node: killed.Node, Span: Span{killed.To, killed.To + rest}}}
		expectFinding(t, j, "the copies of the crontab", isWrong)
	}
}
