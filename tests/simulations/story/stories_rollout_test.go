package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// rolloutOf returns the story of three replicas whose worker has a fault, and is rolled out to each
// of the versions in turn.
func rolloutOf(fault Fault, health *highlander.HealthCheck, versions ...Version) Story {
	worker := Worker{ID: "worker", Fault: fault, Backoff: 30 * second, Health: health, Revisions: true}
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

// expectTries expects that the old version has got the work back after each of so many tries.
func expectTries(t *testing.T, j *Journal, tries int) {
	t.Helper()
	expectVersions(t, j, append(slices.Repeat([]Version{oldVersion, newVersion}, tries), oldVersion)...)
}

// expectSurvivors expects that so many replicas are ready in the end, all of one version.
func expectSurvivors(t *testing.T, j *Journal, version Version, count int) {
	t.Helper()
	ready := filter(j.Processes, func(p *Process) bool { return p.Stopping == Never && p.isReady(Span{Never, Never}) })
	if len(ready) != count || slices.ContainsFunc(ready, func(p *Process) bool { return p.Version != version }) {
		t.Errorf("%v are ready, want %d of version %v", ready, count, version)
	}
}

func assessmentOf(s Snapshot) problems.Assessment { return problems.Assess(s.Report, epoch.Add(s.At)) }

func TestAGoodReleaseMovesTheWorkOnce(t *testing.T) {
	playOn(t, allKinds, rolloutOf(Fault{}, nil, newVersion), func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion)
		if a := assessmentOf(last(j.Snapshots)); a.Severity() != problems.OK {
			t.Error(a.Problems)
		}
	})
}

func TestABadReleaseStallsUntilItIsRolledBack(t *testing.T) {
	playOn(t, allKinds, rolloutOf(failsInNewVersion, nil, newVersion, oldVersion), func(t *testing.T, j *Journal) {
		expectTries(t, j, 3)
		stalled, _ := assessmentOf(j.Snapshots[1]).ProblemOf("worker")
		if text := stalled.Text(); !strings.Contains(text, "bad revision, v2 failed on pod1") || !strings.Contains(text, errFault.Error()) {
			t.Errorf("status shows %q", text)
		}
		if a := assessmentOf(last(j.Snapshots)); a.Severity() != problems.OK {
			t.Error(a.Problems)
		}
	})
}

func TestAReleaseThatRunsButIsUnhealthyDoesNotPass(t *testing.T) {
	health := &highlander.HealthCheck{Interval: 5 * second, Retries: 3}
	playOn(t, allKinds, rolloutOf(Fault{Symptom: FailsCheck, Version: newVersion}, health, newVersion), func(t *testing.T, j *Journal) {
		expectSurvivors(t, j, oldVersion, 3)
	})
}

// The old program may be unable to start again by then, as after a typo in its configuration.
func TestAStalledReleaseLeavesTheOldProgramAloneAfterAMinute(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil, newVersion)
	s.Program.Messages = true
	s.Quiet = 20 * minute
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
		expectTries(t, j, 4)
		if after := last(j.Runs).From - j.Runs[1].To; after > minute || len(j.Messages) > 0 {
			t.Errorf("the old program was restarted after %v, with %d messages", after, len(j.Messages))
		}
	})
}

// As when its proxy starts later than the program.
func TestAReleaseThatFailsOnlyAtFirstIsDelayedBySeconds(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil, newVersion)
	s.Program.Workers[0].FaultEnds = 3 * second
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion, newVersion)
		if took := j.Events[0].length(); took > 22*second {
			t.Errorf("the rollout took %v", took)
		}
	})
}

func TestAnOutageDoesNotPostponeATry(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil)
	s.Events = []Event{
		{After: 15 * second, Action: Join{"pod", newVersion}},
		{After: 15 * second, Action: Refuse{minute}},
	}
	s.Quiet = minute
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion, newVersion, oldVersion, oldVersion)
	})
}

func TestARestartOfItsNodeTriesAReleaseAgain(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil)
	s.Events = []Event{
		{After: 15 * second, Action: Join{"pod", newVersion}},
		{After: 70 * second, Action: Leave{3}},
		{Action: Join{"pod", newVersion}},
	}
	s.Quiet = 70 * second
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) { expectTries(t, j, 8) })
}

// lateFailure returns the rollout of a release that fails 30 s after each start.
func lateFailure(surge int, minReady time.Duration) Story {
	s := rolloutOf(Fault{Symptom: Fails, After: 30 * second, Version: newVersion}, nil)
	rollout := Rollout{Version: newVersion, Replicas: 3, Surge: surge, MinReady: minReady, Deadline: 3 * minute}
	s.Events = []Event{{After: 15 * second, Action: rollout}}
	return s
}

func TestALateFailureTakesTheReadinessOfAllNewReplicas(t *testing.T) {
	s := lateFailure(2, 40*second)
	s.Program.Messages = true
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		if len(j.Messages) > 0 {
			t.Errorf("the tries are reported as %+v, although the old release works", *j.Messages[0])
		}
		expectSurvivors(t, j, oldVersion, 3)
		expectTries(t, j, 3)
	})
}

func TestRetriesDoNotAdvanceARollout(t *testing.T) {
	playOn(t, allKinds, lateFailure(1, 15*second), func(t *testing.T, j *Journal) { expectSurvivors(t, j, oldVersion, 2) })
}

func TestARollbackHalfwayNeedsNoTrial(t *testing.T) {
	s := rolloutOf(Fault{}, nil, newVersion, oldVersion)
	s.Events[0].Action = Join{"pod", newVersion}
	s.Events = slices.Insert(s.Events, 1, Event{After: 15 * second, Action: Leave{0}})
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		expectSurvivors(t, j, oldVersion, 3)
		if p := last(j.Processes); p.Version != oldVersion || p.Unready[0].length() >= trialTime {
			t.Errorf("%v was not ready in %v", p, p.Unready)
		}
	})
}

func TestAFailureAfterTheOldNodesAreGoneIsAnOrdinaryOne(t *testing.T) {
	s := lateFailure(1, 0)
	s.Quiet = minute
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, newVersion, newVersion)
		if f := last(j.Snapshots).Status("worker").Failure; f.InRow != 2 {
			t.Errorf("status shows %+v, want two failures in a row", f)
		}
		expectSurvivors(t, j, newVersion, 3)
	})
}

func TestAWorkerThatExitsAfterEachBatchPasses(t *testing.T) {
	playOn(t, allKinds, rolloutOf(Fault{Symptom: Exits, After: 5 * second}, nil, newVersion), func(t *testing.T, j *Journal) {
		expectSurvivors(t, j, newVersion, 3)
	})
}

func TestAReleaseThatExitsWithZeroAtOnceFails(t *testing.T) {
	s := rolloutOf(Fault{Symptom: Exits, After: 100 * ms, Version: newVersion}, nil, newVersion)
	s.Quiet = minute
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) { expectTries(t, j, 4) })
}

func TestATryThatKillsItsProcessIsNotRepeated(t *testing.T) {
	s := rolloutOf(Fault{}, nil)
	s.Events = []Event{
		{After: 15 * second, Action: Join{"pod", newVersion}},
		{After: 20 * second, Action: Kill{Replica: 3, RestartAfter: second}},
	}
	s.Quiet = minute
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		expectVersions(t, j, oldVersion, newVersion, oldVersion)
		if p, _ := assessmentOf(last(j.Snapshots)).ProblemOf("worker"); !strings.Contains(p.Text(), "v2 failed on pod") || !strings.Contains(p.Text(), "died") {
			t.Errorf("status shows %q", p.Text())
		}
	})
}

// The dead process is still listed as the holder, but it has the same revision.
func TestALoneNodeThatDiesInItsTrialWaitsOnlyForTheLease(t *testing.T) {
	s := rolloutOf(Fault{}, nil)
	s.Cluster.TTL, s.Replicas, s.Quiet = 30*second, replicasOn("a"), 2*minute
	s.Events = []Event{{After: 5 * second, Action: Kill{RestartAfter: second}}}
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		if waited := last(j.Runs).From - last(j.Processes).From; len(j.Runs) != 2 || waited > s.Cluster.TTL+handOverTime {
			t.Errorf("run %d starts %v after the restart", len(j.Runs), waited)
		}
	})
}

func TestAFixReplacesAFirstDeployThatHasNeverWorked(t *testing.T) {
	playOn(t, allKinds, rolloutOf(Fault{Symptom: Fails, After: 3 * second, Version: oldVersion}, nil, newVersion), func(t *testing.T, j *Journal) {
		expectSurvivors(t, j, newVersion, 3)
	})
}

func TestRuleOfRevisionsFindsPlantedFaults(t *testing.T) {
	t.Parallel()
	for text, plant := range map[string]func(j *Journal){
		"runs again":  func(j *Journal) { j.Runs[2].Process = j.Runs[1].Process },
		"stays ready": func(j *Journal) { j.Runs[1].Process.Unready = nil },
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
