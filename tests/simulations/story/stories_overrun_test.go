package story

import (
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
)

func expectOverruns(t *testing.T, j *Journal, want int) {
	t.Helper()
	if got := filter(j.Processes, func(p *Process) bool { return errors.Is(p.Err, highlander.ErrOverrun) }); len(got) != want {
		t.Errorf("%d processes have exited because of an overrun, want %d", len(got), want)
	}
}

// The rules require that the successor does not start beside the child.
func TestChildThatIgnoresALostLeaseEndsItsProcess(t *testing.T) {
	deaf := Child{ID: "batch", IgnoresLoss: true}
	for name, program := range map[string]Program{
		"worker":            {Workers: []Worker{{Child: deaf}}},
		"tree":              {Workers: []Worker{{Child: deaf, Tree: []highlander.Strategy{highlander.OneForAll}}}},
		"job":               {Jobs: []Job{{Child: deaf, Every: time.Minute, Takes: 100 * second}}},
		"job that is rerun": {Jobs: []Job{{Child: deaf, Every: time.Minute, Takes: 50 * second, Rerun: true}}},
	} {
		s := Story{
			Program:  program,
			Replicas: replicasOn("a"),
			Events: []Event{
				{After: 65 * second, Action: Join{"b", oldVersion}},
				{After: 5 * second, Action: CutOff{For: 90 * second}},
			},
			Quiet: time.Minute,
		}
		t.Run(name, func(t *testing.T) {
			playOn(t, servers, s, func(t *testing.T, j *Journal) { expectOverruns(t, j, 1) })
		})
	}
}

func TestOutageEndsNoProcessWhoseChildrenHarmNobody(t *testing.T) {
	s := Story{
		Program: Program{
			Workers: []Worker{{ID: "mailer", StopTime: 4 * second}},
			Jobs:    []Job{{ID: "report", IgnoresLoss: true, Every: 5 * time.Minute, Takes: 2 * time.Minute}},
		},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 310 * second, Action: Refuse{15 * second}}},
		Quiet:    8 * time.Minute,
	}
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		if runs := j.RunsOf("report"); len(runs) != 2 || !runs[0].LeaseLost {
			t.Errorf("the job has %d runs, want one that outlasts its lease, and the next", len(runs))
		}
		expectOverruns(t, j, 0)
	})
}

// Each deploy stops the run several times.
func TestLongRunIsRerunThroughEveryDeploy(t *testing.T) {
	s := Story{
		Program:  Program{Jobs: []Job{{ID: "export", Checkpoint: true, Every: 10 * time.Minute, Takes: 3 * time.Minute, Drain: second, Rerun: true}}},
		Replicas: replicasOn("a", "b", "c"),
		Events: []Event{
			{After: 610 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 5 * second}},
			{After: 60 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 5 * second}},
			{After: 60 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 5 * second}},
		},
		Quiet: 5 * time.Minute,
	}
	playOn(t, servers[:1], s, func(t *testing.T, j *Journal) {
		if runs := j.RunsOf("export"); len(runs) <= maxReruns+1 || last(runs).outcome() != cron.Succeeded {
			t.Errorf("the job has %d attempts, want more than %d, and the last to succeed", len(runs), maxReruns+1)
		}
	})
}

func TestRunThatOutlastsItsTimeoutAndShutdownIsStuckUntilItReturns(t *testing.T) {
	s := Story{
		Program: Program{Messages: true, Jobs: []Job{{
			ID: "export", Every: 2 * time.Minute, Timeout: 5 * second, StopTime: 70 * second, Fault: Fault{Symptom: Hangs},
		}}},
		Replicas: replicasOn("a", "b"),
		Quiet:    230 * second, // until before the second tick
	}
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		if len(j.Heard) != 1 || j.Heard[0].At.Truncate(second) != 130*second {
			t.Errorf("OnResult has heard %d results, want one at 130 s", len(j.Heard))
		}
		if !strings.Contains(j.String(), `notifies "export: stuck`) {
			t.Error("no message says that the job is stuck")
		}
	})
}
