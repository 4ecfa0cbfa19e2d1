package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/digest"
)

// rolloutOf returns the story of three replicas whose worker has a fault, and is rolled out to each
// of the versions in turn.
func rolloutOf(fault Fault, health *highlander.HealthCheck, versions ...Version) Story {
	worker := Worker{Child: Child{ID: "worker", Fault: fault}, Backoff: 30 * second, Health: health, Revisions: true}
	s := Story{Program: Program{Workers: []Worker{worker}}, Replicas: replicasOn("a", "b", "c"), Quiet: 20 * second}
	for _, version := range versions {
		s.Events = append(s.Events, Event{After: 15 * second, Action: Rollout{Version: version, Replicas: 3, Surge: 2, Deadline: 30 * second}})
	}
	return s
}

var failsInNewVersion = Fault{Symptom: Fails, After: 100 * ms, Version: newVersion}

func expectVersions(t *testing.T, j *Journal, want ...Version) {
	t.Helper()
	var got []Version
	for _, r := range j.RunsOf("worker") {
		got = append(got, r.Process.Version)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the runs have the versions %v, want %v", got, want)
	}
}

func assessmentOf(s Snapshot) digest.Assessment { return digest.Assess(s.Report, epoch.Add(s.At)) }

func TestAGoodReleaseMovesTheWorkOnce(t *testing.T) {
	playOn(t, allKinds, rolloutOf(Fault{}, nil, newVersion), func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion)
		if a := assessmentOf(last(j.Snapshots)); a.Severity() != digest.OK {
			t.Error(a.Problems)
		}
	})
}

func TestABadReleaseStallsUntilItIsRolledBack(t *testing.T) {
	playOn(t, allKinds, rolloutOf(failsInNewVersion, nil, newVersion, oldVersion), func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion)
		stalled, _ := assessmentOf(j.Snapshots[1]).ProblemOf("worker")
		if text := stalled.Text(); !strings.Contains(text, "bad revision, v2 failed on pod1") || !strings.Contains(text, errFault.Error()) {
			t.Errorf("status shows %q", text)
		}
		if a := assessmentOf(last(j.Snapshots)); a.Severity() != digest.OK {
			t.Error(a.Problems)
		}
	})
}

func TestAReleaseThatRunsButIsUnhealthyDoesNotPass(t *testing.T) {
	health := &highlander.HealthCheck{Interval: 5 * second, Retries: 3}
	playOn(t, allKinds, rolloutOf(Fault{Symptom: FailsCheck, Version: newVersion}, health, newVersion), func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion)
	})
}

func TestABadReleaseIsTriedRarely(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil, newVersion)
	s.Quiet = 20 * time.Minute // for the pauses of 5 and 10 minutes
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion, newVersion, oldVersion, newVersion, oldVersion)
	})
}

func TestATryThatKillsItsProcessIsNotRepeatedAtOnce(t *testing.T) {
	s := rolloutOf(Fault{}, nil)
	s.Events = []Event{
		{After: 15 * second, Action: Join{"pod", newVersion}},
		{After: 5 * second, Action: Kill{Replica: 3, RestartAfter: second}},
	}
	s.Quiet = minute
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion)
		if p, _ := assessmentOf(last(j.Snapshots)).ProblemOf("worker"); !strings.Contains(p.Text(), "v2 failed on pod") || !strings.Contains(p.Text(), "died") {
			t.Errorf("status shows %q", p.Text())
		}
	})
}

func TestAFailedRevisionDoesNotTakeTheWorkAfterAnOutage(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil)
	s.Events = []Event{
		{After: 15 * second, Action: Join{"pod", newVersion}},
		{After: 15 * second, Action: Refuse{40 * second}},
	}
	s.Quiet = minute
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		if tries := filter(j.Runs, func(r *Run) bool { return r.Process.Version == newVersion }); len(tries) != 1 {
			t.Errorf("the new version has run %d times", len(tries))
		}
	})
}

func TestAFixReplacesAFirstDeployThatHasNeverWorked(t *testing.T) {
	playOn(t, allKinds, rolloutOf(Fault{Symptom: Fails, After: 3 * second, Version: oldVersion}, nil, newVersion), func(t *testing.T, j *Journal) {
		survivors := filter(j.Processes, func(p *Process) bool { return p.Stopping == Never })
		if slices.ContainsFunc(survivors, func(p *Process) bool { return p.Version != newVersion || p.Ready == Never }) {
			t.Error("the rollout has not ended")
		}
	})
}

func TestRuleOfRevisionsFindsPlantedFaults(t *testing.T) {
	t.Parallel()
	for text, plant := range map[string]func(j *Journal){
		"runs again": func(j *Journal) { last(j.Runs).Process = last(j.Processes) },
		"its revision has failed": func(j *Journal) {
			for i := range last(j.Snapshots).Members {
				last(j.Snapshots).Members[i].Hint = ""
			}
		},
		"a sound version stalls": func(j *Journal) { j.Story.Program.Workers[0].Fault = Fault{} },
	} {
		s := rolloutOf(failsInNewVersion, nil, newVersion)
		s.Cluster.Kind = InMemory
		j := Play(t, s)
		plant(j)
		if violations := Check(j); !slices.ContainsFunc(violations, func(v Violation) bool { return strings.Contains(v.Text, text) }) {
			t.Errorf("no violation says %q: %v", text, violations)
		}
	}
}
