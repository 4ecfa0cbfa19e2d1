package story

import (
	"testing"
	"time"

	"highlander/internal/ops/problems"
)

// mustShow checks the problem of an id in the last snapshot.
func mustShow(t *testing.T, j *Journal, id string, want problems.Kind) {
	t.Helper()
	s := last(j.Snapshots)
	if got, _ := problems.Assess(s.Report, epoch.Add(s.At)).ProblemOf(id); got.Kind != want {
		t.Errorf("status shows %q for %s, want %q", got.Text(), id, want)
	}
}

func TestWorkerThatTimesOutAgainAndAgainIsInACrashLoop(t *testing.T) {
	s := Story{
		Program: Program{Workers: []Worker{
			{ID: "slow", Fault: Fault{Symptom: Fails, After: 127 * second}},
			{ID: "rare", Fault: Fault{Symptom: Fails, After: 11 * minute}},
		}},
		Replicas: replicasOn("a", "b"),
		Quiet:    35 * minute,
	}
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
		mustShow(t, j, "slow", problems.CrashLoop)
		mustShow(t, j, "rare", problems.Unsteady)
	})
}

func TestHourlyJobThatHangsAfterADeployIsSlow(t *testing.T) {
	s := Story{
		Program: Program{Jobs: []Job{
			{ID: "backup", Fault: Fault{Symptom: Hangs, Version: newVersion}, Every: 60 * minute, Takes: 4 * second},
			{ID: "report", Every: 60 * minute, Takes: 20 * minute},
		}},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 210 * minute, Action: Deploy{Version: newVersion, Replicas: 2}}},
		Quiet:    40 * minute,
	}
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
		mustShow(t, j, "backup", problems.RunSlow)
		mustShow(t, j, "report", "")
	})
}

func TestHostThatIsShutDownForGoodLeavesNoSpareHost(t *testing.T) {
	s := Story{
		Cluster:  Cluster{NoPorts: true},
		Program:  Program{Workers: []Worker{{ID: "worker"}}},
		Replicas: replicasOn("a", "b", "c"),
		Events:   []Event{{After: 15 * second, Action: Leave{0}}},
		Quiet:    15 * second,
	}
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) {
		if before, after := j.Snapshots[0].problems(), last(j.Snapshots).problems(); len(before) != 0 || len(after) != 1 || after[0].Kind != problems.NoSpareHost {
			t.Errorf("status shows %v with three hosts, and %v with two", before, after)
		}
	})
}

func TestDispatcherThatOutlastsItsTickKeepsSkipping(t *testing.T) {
	dispatcher := func(id string) Job { return Job{ID: id, Every: minute, Takes: minute + 900*ms} }
	s := Story{
		Program:  Program{Crontab: &Crontab{Lines: []Line{{Job: dispatcher("plain")}, {Job: dispatcher("overlapping"), Overlap: true}}}},
		Replicas: replicasOn("a", "b"),
		Quiet:    4*minute + 30*second,
	}
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) {
		mustShow(t, j, "shop/plain", problems.SkipsTicks)
		mustShow(t, j, "shop/overlapping", "")
	})
}

func TestJobBehindLongRunsIsQueuedTooLong(t *testing.T) {
	line := func(id string, takes time.Duration) Line {
		return Line{ID: id, Every: 10 * minute, Takes: takes}
	}
	s := Story{
		Program:  Program{Crontab: &Crontab{MaxRuns: 2, Lines: []Line{line("export", 8*minute), line("sync", 8*minute), line("backup", second)}}},
		Replicas: replicasOn("a", "b"),
		Quiet:    21*minute + 10*second,
	}
	playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) { mustShow(t, j, "shop/backup", problems.LongQueued) })
}

func TestQueuedTickThatAPauseDropsIsShownAsMissed(t *testing.T) {
	line := func(id string, takes time.Duration) Line {
		return Line{ID: id, Every: 10 * minute, Takes: takes}
	}
	for _, wait := range []time.Duration{lateAfter / 2, 20 * second} {
		s := Story{
			Program:  Program{Crontab: &Crontab{MaxRuns: 1, Lines: []Line{line("export", minute), line("backup", second)}}},
			Replicas: replicasOn("a", "b"),
			Events: []Event{
				{Aim: Aim{Every: 10 * minute, Offset: wait}, After: minute, Action: Request{Verb: Pause, ID: crontabName}},
				{After: 10 * second, Action: Request{Verb: Resume, ID: crontabName}},
			},
			Quiet: 2 * minute,
		}
		t.Run(wait.String(), func(t *testing.T) {
			playOn(t, []Kind{InMemory}, s, func(t *testing.T, j *Journal) { mustShow(t, j, "shop/backup", problems.TickMissed) })
		})
	}
}
