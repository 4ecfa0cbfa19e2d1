package story

import (
	"slices"
	"testing"
	"time"

	"highlander/internal/ops/problems"
)

// editedCrontab is rolled out, rolled back, reloaded and killed.
var editedCrontab = Story{
	Cluster: Cluster{Kind: InMemory},
	Program: Program{Crontab: &Crontab{Lines: []Line{
		{ID: "edited", Every: 30 * second, Takes: second, Edited: true},
		{ID: "added", Every: minute, Takes: second, Only: newVersion},
	}}},
	Replicas: replicasOn("a", "b", "c"),
	Events: []Event{
		{After: 40 * second, Action: Deploy{Version: newVersion, Replicas: 3, Surge: true, MinReady: 25 * second}},
		{After: 40 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 25 * second}},
		{After: 40 * second, Action: Reload{Version: newVersion, Apart: 3 * second}},
		{Aim: Aim{Every: 30 * second, Offset: -2 * second}, Action: Kill{Replica: 0, RestartAfter: second}},
	},
	Quiet: minute,
}

func TestEditedLineStartsEachTickOnce(t *testing.T) {
	playOn(t, allKinds, editedCrontab, func(t *testing.T, j *Journal) {
		if got, want := len(j.RunsOf("edited")), int(j.Quiet.To/(30*second)); got != want {
			t.Errorf("%d of %d ticks have started", got, want)
		}
	})
}

func TestPausesAndRunsFollowAnEdit(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "paused", Every: minute, Takes: second, Edited: true},
			{ID: "slow", Every: 30 * second, Takes: 45 * second, Drain: 45 * second, Edited: true},
			{ID: "added", Every: 15 * second, Takes: second, Only: newVersion},
		}}},
		Replicas: replicasOn("a", "b"),
		Events: []Event{
			{After: 5 * second, Action: PauseLine{ID: "paused"}},
			{After: 30 * second, Action: Reload{Version: newVersion}},
			{After: 60 * second, Action: Deploy{Version: oldVersion, Replicas: 2, Surge: true, MinReady: second}},
			{After: 10 * second, Action: Request{Verb: Pause, ID: crontabName}},
			{After: 10 * second, Action: Downtime{For: minute}},
			{After: 10 * second, Action: Reload{Version: newVersion}},
			{After: 70 * second, Action: Request{Verb: Resume, ID: crontabName}},
		},
		Quiet: 2 * minute,
	}, func(t *testing.T, j *Journal) {
		if len(j.RunsOf("paused")) > 0 || last(j.RunsOf("slow")).From < j.Quiet.From {
			t.Error("the wrong lines have been resumed")
		}
	})
}

func TestLateRunsStartInOrder(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "purge", Every: 4 * minute, Takes: second},
			{ID: "backup", Every: 3 * minute, Takes: 40 * second},
			{ID: "often", Every: 30 * second, Takes: second},
		}}},
		Replicas: replicasOn("a", "b"),
		Events: []Event{
			{After: 10 * second, Action: Downtime{For: 295 * second}},
			{After: 20 * second, Action: Reload{Version: oldVersion}}, // for a look at status
		},
		Quiet: minute,
	}, func(t *testing.T, j *Journal) {
		if waited := j.RunsOf("purge")[0].From - j.RunsOf("backup")[0].From; waited < 40*second {
			t.Errorf("the purge has waited for %v, and the backup takes 40s", waited)
		}
	})
}

func TestPauseStaysWithItsLineInANewReleaseFolder(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "added", Every: minute, Takes: second, Edited: true, Only: newVersion},
			{ID: "send-invoices", Every: minute, Takes: second, Edited: true},
			{ID: "backup", Every: minute, Takes: second, Edited: true},
		}}},
		Replicas: replicasOn("a", "b"),
		Events: []Event{
			{After: 5 * second, Action: PauseLine{ID: "send-invoices"}},
			{After: 10 * second, Action: Deploy{Version: newVersion, Replicas: 2, Surge: true, MinReady: second}},
			{After: 70 * second, Action: Reload{Version: oldVersion}},
		},
		Quiet: minute,
	}, func(t *testing.T, j *Journal) {
		if sent, backups := len(j.RunsOf("send-invoices")), len(j.RunsOf("backup")); sent > 0 || backups < 2 {
			t.Errorf("the invoices were sent %d times, and %d backups were made", sent, backups)
		}
	})
}

func TestCrontabLeavesAHostThatHasLostItsMount(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program:  Program{Crontab: &Crontab{Lines: []Line{{ID: "export", NeedsMount: true, Every: 15 * second, Takes: second}}}},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 20 * second, Action: Unmount{"a", 3 * minute}}},
		Quiet:    minute,
	}, func(t *testing.T, j *Journal) {
		if failed := len(filter(j.RunsOf("export"), (*Run).isFailure)); failed > 0 {
			t.Errorf("%d runs have failed", failed)
		}
	})
}

func TestLongOverlappingRunKeepsNoCrontabOnALostMount(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "export", NeedsMount: true, Every: 15 * second, Takes: second},
			{ID: "sync", NeedsMount: true, Every: minute, Takes: 5 * minute, Overlap: true},
		}}},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 80 * second, Action: Unmount{"a", 4 * minute}}},
		Quiet:    2 * minute,
	}, func(t *testing.T, j *Journal) {
		if !slices.ContainsFunc(j.RunsOf("export"), func(r *Run) bool { return r.Process.Host == "b" }) {
			t.Error("the crontab has not moved")
		}
	})
}

// The check fails three seconds after the run has started. The run's own tick is not held up by that.
func TestOverlappingRunOutlastsAMoveBeforeItsNextTick(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "export", NeedsMount: true, Every: 3 * second, Takes: second},
			{ID: "sync", NeedsMount: true, Every: 2 * minute, Takes: 90 * second, Overlap: true},
		}}},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 2 * minute, Action: Unmount{"a", 3 * minute}}},
		Quiet:    2 * minute,
	}, func(t *testing.T, j *Journal) {
		if first := j.RunsOf("sync")[0]; first.Ending != Returned {
			t.Errorf("the run has %s", first.outcome())
		}
	})
}

func TestResetOutlastsADeployAndAKill(t *testing.T) {
	playOn(t, allKinds, Story{
		Program:  Program{Messages: true, Jobs: []Job{{ID: "payout", Fault: Fault{Symptom: Fails}, Every: 60 * minute}}},
		Replicas: replicasOn("a", "b", "c"),
		Events: []Event{
			{After: 10 * second, Action: Request{Verb: Trigger, ID: "payout"}},
			{After: 10 * second, Action: Request{Verb: Reset, ID: "payout"}},
			{After: 5 * second, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: 2 * second}},
			{After: 5 * second, Action: Kill{Replica: 0, RestartAfter: second}},
		},
		Quiet: minute,
	}, func(t *testing.T, j *Journal) {
		if f := last(j.Snapshots).Status("payout").Failure; f.InRow != 0 || !last(j.Messages).IsRecovery {
			t.Errorf("the failure is %+v, and the last message %+v", f, last(j.Messages))
		}
	})
}

// The line "after" continues "before", and waits for its run. The rollback comes first, so "before"
// gets the tick that was due meanwhile.
func TestRevertedEditKeepsATickThatHasNotStarted(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{Lines: []Line{
			{ID: "before", Every: 30 * second, Takes: 45 * second, Drain: minute, Overlap: true, Only: oldVersion},
			{ID: "after", Every: 30 * second, Takes: second, Only: newVersion},
			{ID: "often", Every: 4 * second, Takes: 50 * ms},
		}}},
		Replicas: replicasOn("a"),
		Events: []Event{
			{After: 40 * second, Action: Join{"b", newVersion}},
			{After: 10 * second, Action: Request{Verb: Move, ID: crontabName}},
			{After: 17 * second, Action: Leave{Replica: 1}},
		},
		Quiet: 2 * minute,
	}, func(t *testing.T, j *Journal) {
		if runs := j.RunsOf("before"); runs[1].Tick != minute || len(j.RunsOf("after")) > 0 {
			t.Error("the tick has not started after the rollback")
		}
	})
}

// The first tick of "queued" waits for the slot of "first", and both commands change at a take-over.
// The edit is reverted before the next tick, so all runs have the old version.
func TestRevertedEditMissesAQueuedTick(t *testing.T) {
	playOn(t, []Kind{InMemory}, Story{
		Program: Program{Crontab: &Crontab{MaxRuns: 1, Lines: []Line{
			{ID: "first", Every: minute, Takes: 15 * second, Overlap: true, Edited: true},
			{ID: "queued", Every: minute, Takes: second, Edited: true},
		}}},
		Replicas: replicasOn("a"),
		Events: []Event{
			{After: 62 * second, Action: Join{"b", newVersion}},
			{After: 3 * second, Action: Leave{}},
			{After: 5 * second, Action: Join{"c", oldVersion}},
			{After: 5 * second, Action: Leave{}},
		},
		Quiet:     2 * minute,
		IsTangled: true,
	}, func(t *testing.T, j *Journal) {
		if r := j.RunsOf("queued")[0]; r.Tick != 2*minute || r.CrontabVersion != oldVersion {
			t.Errorf("the first run has tick %s and version %d", clock(r.Tick), r.CrontabVersion)
		}
	})
}

// An edited line with Overlap does not wait for its old run, so the result of that run is stored under the old id.
func TestRunThatTheDeployOfItsEditInterruptsIsReported(t *testing.T) {
	line := Line{ID: "sync", Every: minute, Takes: 30 * second, Drain: -1, Overlap: true, Edited: true}
	other := Line{ID: "other", Every: minute, Takes: 10 * second} // it keeps the old process draining
	deploy := Deploy{Version: newVersion, Replicas: 1, Surge: true, MinReady: second}
	for _, after := range []time.Duration{65 * second, 65700 * ms, 66400 * ms} { // across a round of the reporter
		s := incidentOf(Program{Crontab: &Crontab{Lines: []Line{line, other}}}, Event{After: after, Action: deploy})
		s.Replicas = replicasOn("a")
		t.Run(after.String(), func(t *testing.T) {
			playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
				if len(j.Calls) != 2 || j.Calls[0].Kind != problems.RunFailed || !j.Calls[1].IsRecovery {
					t.Errorf("--notify was called %d times, want a failed run and its recovery", len(j.Calls))
				}
			})
		})
	}
}

// The first edit is reverted before the job has saved it. The third must still wait for the job's run.
func TestQuickEditsOfARunningLineStartNoSecondRun(t *testing.T) {
	line := Line{ID: "sync", Every: 15 * second, Takes: 20 * second, Edited: true}
	for _, after := range []time.Duration{29650 * ms, 29750 * ms, 29850 * ms} {
		s := Story{
			Cluster:  Cluster{Latency: 50 * ms},
			Program:  Program{Crontab: &Crontab{Lines: []Line{line}}},
			Replicas: replicasOn("a"),
			Events: []Event{
				{After: after, Action: Reload{Version: newVersion}},
				{After: 15 * ms, Action: Reload{Version: oldVersion}},
				{After: 90 * ms, Action: Reload{Version: newVersion}},
			},
			Quiet:     2 * minute,
			IsAimed:   true,
			IsTangled: true,
		}
		t.Run(after.String(), func(t *testing.T) { playOn(t, []Kind{Notifying}, s, func(*testing.T, *Journal) {}) })
	}
}
