package story

import (
	"slices"
	"strings"
	"testing"

	"highlander"
)

// brokenTree has a worker three supervisors deep, which fails slowly on host a.
var brokenTree = Story{
	Cluster: Cluster{Kind: InMemory},
	Program: Program{Workers: []Worker{{
		ID: "pipeline", Fault: Fault{Symptom: Fails, After: 20 * second, Hosts: []Host{"a"}},
		Tree: []highlander.Strategy{highlander.OneForOne, highlander.RestForOne, highlander.OneForAll},
	}}},
	Replicas: replicasOn("a"),
	Events:   []Event{{After: 5 * second, Action: Join{"b", oldVersion}}, {After: 60 * second, Action: Join{"c", oldVersion}}},
	Quiet:    3 * minute,
}

func TestTreeLeavesTheHostOnWhichItsWorkerFails(t *testing.T) {
	playOn(t, allKinds, brokenTree, func(t *testing.T, j *Journal) {
		if got := hostsOf(j.RunsOf("pipeline")); got != "aaaab" && got != "aaaac" {
			t.Errorf("it has run on %q, want four times on a, then once elsewhere", got)
		}
		if failures := j.Snapshots[1].Status("pipeline").Failures; failures != 3 {
			t.Errorf("the status shows %d failures after three", failures)
		}
	})
}

func TestTreeWithBackoffStaysOnItsHost(t *testing.T) {
	s := brokenTree
	s.Program.Workers = slices.Clone(s.Program.Workers)
	s.Program.Workers[0].TreeBackoff = 10 * second

	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		if got := hostsOf(j.RunsOf("pipeline")); len(got) < 8 || strings.Trim(got, "a") != "" {
			t.Errorf("it has run on %q, want at least eight times, and only on a", got)
		}
	})
}

// The journal is changed into that of a supervisor that restarts its worker once too often.
func TestRulesFindATreeThatDoesNotEscalate(t *testing.T) {
	s := brokenTree
	s.Replicas, s.Events = replicasOn("a", "b"), nil
	j := Play(t, s)
	runs := j.RunsOf("pipeline")
	j.Processes[1].From = -minute // it has waited for long
	runs[4].Process, runs[4].Token, runs[4].LeaseSince = runs[3].Process, runs[3].Token, runs[3].LeaseSince

	if violations := Check(j); !slices.ContainsFunc(violations, func(v Violation) bool { return strings.Contains(v.Text, "does not escalate") }) {
		t.Errorf("the rules find only %v", violations)
	}
}
