package story

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// expectMessages compares the messages of a story, and its calls of --notify.
func expectMessages(want ...string) func(*testing.T, *Journal) {
	return func(t *testing.T, j *Journal) {
		t.Helper()
		compareMessages(t, "messages", j.Messages, want...)
		compareMessages(t, "calls", j.Calls, want...)
		compareMessages(t, "warnings", j.Warnings)
	}
}

// compareMessages compares each message as "id: kind" or "id: recovered from kind".
func compareMessages(t *testing.T, name string, messages []*Message, want ...string) {
	t.Helper()
	var got []string
	for _, m := range messages {
		if m.IsRecovery {
			got = append(got, fmt.Sprintf("%s: recovered from %s", m.ID, m.Kind))
		} else {
			got = append(got, fmt.Sprintf("%s: %s", m.ID, m.Kind))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the %s are %q, want %q", name, got, want)
	}
}

func expectOneIncident(id string, kind problems.Kind) func(*testing.T, *Journal) {
	return expectMessages(fmt.Sprintf("%s: %s", id, kind), fmt.Sprintf("%s: recovered from %s", id, kind))
}

// incidentOf returns a story in which three replicas send messages.
func incidentOf(program Program, events ...Event) Story {
	program.Messages, program.CallsFail = true, true
	return Story{Program: program, Replicas: replicasOn("a", "b", "c"), Events: events, Quiet: 2 * minute}
}

var (
	mailer        = Program{Workers: []Worker{{ID: "mailer"}}}
	mendingDeploy = Event{After: 3 * minute, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: 2 * second}}
)

func TestRoutineSendsNoMessage(t *testing.T) {
	s := incidentOf(mailer,
		Event{After: 20 * second, Action: Kill{RestartAfter: 5 * second}},
		Event{After: 40 * second, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: 2 * second}},
		Event{After: 20 * second, Action: Hang{15 * second}},
	)
	playOn(t, servers, s, expectMessages())
}

func TestLastHolderReportsAnOutageOnce(t *testing.T) {
	for _, outage := range []Action{Hang{3 * minute}, Refuse{3 * minute}, SwitchOver{3 * minute}} {
		t.Run(describe(outage), func(t *testing.T) {
			s := incidentOf(mailer, Event{After: 5 * second, Action: Request{Verb: Move, ID: "mailer", To: "c"}}, Event{After: 20 * second, Action: outage})
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				if expectOneIncident("mailer", "cluster does not answer")(t, j); !t.Failed() && j.Messages[0].Process.Host != "c" {
					t.Errorf("%v has sent the message", j.Messages[0].Process)
				}
			})
		})
	}
}

func TestCrashLoopIsReportedOnceAndItsEndAfterTheDeploy(t *testing.T) {
	fault := Fault{Symptom: Fails, After: 10 * ms, Version: oldVersion}
	program := Program{Workers: []Worker{{ID: "mailer", Fault: fault, Backoff: minute}}}
	playOn(t, allKinds, incidentOf(program, mendingDeploy), expectOneIncident("mailer", problems.CrashLoop))
}

func TestGoProgramSendsEachMessageOnce(t *testing.T) {
	crashing := Worker{ID: "mailer", Fault: Fault{Symptom: Fails, After: 10 * ms, Version: oldVersion}, Backoff: minute}
	kill := Event{After: 20 * second, Action: Kill{RestartAfter: 5 * second}}
	incident := func(worker Worker, events ...Event) Story {
		s := incidentOf(Program{}, events...)
		s.Program = Program{Workers: []Worker{worker, {ID: "other"}}, Notify: true}
		return s
	}
	expect := func(kinds ...problems.Kind) func(*testing.T, *Journal) {
		return func(t *testing.T, j *Journal) {
			var want []string
			for _, kind := range kinds {
				id := map[problems.Kind]string{problems.CrashLoop: "mailer", alarm.NoAnswer: hooks.MainModule()}[kind]
				want = append(want, fmt.Sprintf("%s: %s", id, kind), fmt.Sprintf("%s: recovered from %s", id, kind))
			}
			compareMessages(t, "calls", slices.Concat(j.Calls, j.Warnings), want...)
		}
	}

	healthy := Worker{ID: "mailer"}
	t.Run("routine", func(t *testing.T) { playOn(t, allKinds, incident(healthy, kill, mendingDeploy), expect()) })
	t.Run("crash loop", func(t *testing.T) { playOn(t, allKinds, incident(crashing, mendingDeploy), expect(problems.CrashLoop)) })
	t.Run("outage", func(t *testing.T) {
		playOn(t, servers, incident(healthy, Event{After: 20 * second, Action: Hang{3 * minute}}), expect(alarm.NoAnswer))
	})
}

func TestNewReplicaReportsTheEndAfterAllOldOnesHaveLeft(t *testing.T) {
	program := Program{Workers: []Worker{{ID: "mailer", Ineligible: []Host{"a", "b", "c"}}, {ID: "other"}}}
	s := incidentOf(program,
		Event{After: 2 * minute, Action: Leave{}},
		Event{After: minute, Action: Leave{}},
		Event{After: second, Action: Leave{}},
		Event{After: 5 * second, Action: Join{"d", newVersion}},
	)
	playOn(t, allKinds, s, expectOneIncident("mailer", problems.NoHolder))
}

func TestHungJobIsReportedOnce(t *testing.T) {
	job := Job{ID: "sync", Fault: Fault{Symptom: Hangs, Version: oldVersion}, Every: 10 * time.Second, Takes: second}
	s := incidentOf(Program{Jobs: []Job{job}}, Event{After: 3 * minute, Action: Deploy{Version: newVersion, Replicas: 3, Surge: true}})
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		// The deploy interrupts the run, which is reported like any other interruption.
		j.Messages = filter(j.Messages, func(m *Message) bool { return !m.IsImmediate })
		expectOneIncident("sync", problems.RunHangs)(t, j)
	})
}

func TestJobThatHangsWithinItsTimeOutIsReportedAsTimedOut(t *testing.T) {
	job := Job{ID: "sync", Fault: Fault{Symptom: Hangs}, Every: 10 * second, Takes: second, Timeout: 2 * minute}
	s := incidentOf(Program{Jobs: []Job{job}})
	s.Quiet = 3 * minute
	playOn(t, allKinds, s, expectMessages("sync: last run failed"))
}

// restartInOutage replaces all replicas while the server refuses their requests.
type restartInOutage struct{ For time.Duration }

func (a restartInOutage) do(w *world) {
	var outage sync.WaitGroup
	defer outage.Wait()
	outage.Go(func() { Refuse(a).do(w) })
	time.Sleep(5 * second)
	Deploy{Version: newVersion, Replicas: len(w.replicas)}.do(w)
}

func TestEachReplicaThatStartsInAnOutageReportsIt(t *testing.T) {
	playOn(t, servers, incidentOf(mailer, Event{After: 20 * second, Action: restartInOutage{3 * minute}}), func(t *testing.T, j *Journal) {
		const failure, recovery = "mailer: cluster does not answer", "mailer: recovered from cluster does not answer"
		expectMessages(failure, failure, failure, recovery, recovery, recovery)(t, j)
	})
}

func TestOutageMessageSaysWhetherTheWorkMayStillRun(t *testing.T) {
	for _, rideOut := range []time.Duration{0, 5 * minute} {
		s := incidentOf(mailer, Event{After: 20 * second, Action: Refuse{minute}})
		s.Cluster = Cluster{Kind: servers[0], RideOut: rideOut}
		j := Play(t, s)
		if len(j.Messages) == 0 || strings.HasSuffix(j.Messages[0].Text, "may still be running") != (rideOut > 0) {
			t.Errorf("with ride-out=%v:\n%v", rideOut, j)
		}
	}
}

// The other rules take the lines of a crontab to be sound, so this story is not checked against them.
func TestFailureOfALineOutlastsItsIDs(t *testing.T) {
	t.Parallel()
	for _, kind := range allKinds {
		backup := Job{ID: "backup", Fault: Fault{Symptom: Fails, Version: oldVersion}, Every: 5 * minute, Takes: second}
		s := incidentOf(Program{Crontab: &Crontab{Lines: []Line{{Job: backup, Edited: true}}}},
			Event{After: 310 * second, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: 2 * second}},
			Event{After: minute, Action: Reload{Version: oldVersion}},
			Event{After: minute, Action: Reload{Version: newVersion}},
		)
		s.Cluster.Kind, s.Quiet = kind, 4*minute
		j := Play(t, s)

		if expectOneIncident("shop/backup-v1", problems.RunFailed)(t, j); t.Failed() {
			t.Fatal(j)
		}
		if recovery := j.Messages[1]; recovery.At < 10*minute || !strings.HasSuffix(recovery.Text, " >> log") {
			t.Errorf("%s: the recovery at %v is %q", kind, recovery.At, recovery.Text)
		}
		kept, want := last(j.Snapshots).Status("shop/backup-v2").Failure, j.Messages[0].Failure
		if kept == nil || kept.Error != want.Error || !kept.Time.Equal(want.Time) {
			t.Errorf("%s: the last failure is %+v, want %+v", kind, kept, want)
		}
	}
}

// This story is not checked against the rules either.
func TestEightFailingLinesCallNotifyTwiceThroughDeploysAndKills(t *testing.T) {
	t.Parallel()
	crontab := &Crontab{}
	for i := range 8 {
		fault := Fault{Symptom: Fails, After: time.Duration(i) * second, Version: oldVersion}
		crontab.Lines = append(crontab.Lines, Line{ID: fmt.Sprint("job", i), Fault: fault, Every: minute, Takes: 9 * second})
	}

	for _, kind := range allKinds {
		s := incidentOf(Program{Crontab: crontab},
			Event{After: 69 * second, Action: Kill{RestartAfter: 5 * second}}, // before the first call
			Event{After: 30 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 2 * second}},
			Event{After: 30 * second, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: 2 * second}},
		)
		s.Cluster.Kind = kind
		j := Play(t, s)
		if len(j.Calls) != 2 || !strings.Contains(j.Calls[0].Text, "and 5 more") || !strings.Contains(j.Calls[1].Text, "and 7 more: recovered") {
			t.Fatalf("%s: there are %d calls:\n%v", kind, len(j.Calls), j)
		}
	}
}

func TestNodeThatWasOfflineSendsNothingIfTheWorkWentOn(t *testing.T) {
	for name, c := range map[string]struct {
		kinds  []Kind
		action Action
	}{
		"holder":  {servers, CutOff{Replica: 0, For: 50 * second}},
		"standby": {onlyEmbedded, Netsplit{"c", 50 * second}},
	} {
		t.Run(name, func(t *testing.T) {
			s := incidentOf(mailer, Event{After: 8 * second, Action: Request{Verb: Move, ID: "mailer", To: "a"}}, Event{After: 8 * second, Action: c.action})
			s.Quiet = 40 * second
			playOn(t, c.kinds, s, func(t *testing.T, j *Journal) {
				if compareMessages(t, "calls", j.Calls); len(j.Messages) == 0 {
					t.Error("no message was due")
				}
			})
		})
	}
}

// expectWarnings compares the warnings of a story that has no other message.
func expectWarnings(want ...string) func(*testing.T, *Journal) {
	return func(t *testing.T, j *Journal) {
		t.Helper()
		compareMessages(t, "messages", j.Messages)
		compareMessages(t, "calls", j.Calls)
		compareMessages(t, "warnings", j.Warnings, want...)
	}
}

func TestRebootIsSilentAndALongerLossOfTheStandbyIsOneWarning(t *testing.T) {
	s := incidentOf(mailer,
		Event{After: 20 * second, Action: Kill{RestartAfter: 5 * minute}},
		Event{After: 20 * second, Action: Kill{Replica: 1}},
		Event{After: 11 * minute, Action: Deploy{Version: newVersion, Replicas: 1, Surge: true, MinReady: 20 * second}},
		Event{After: 2 * minute, Action: Join{"b", newVersion}},
	)
	s.Replicas = replicasOn("a", "b")
	playOn(t, allKinds, s, expectWarnings("mailer: no standby", "mailer: recovered from no standby"))
}

func TestHostThatStaysOffIsOneWarningForAllPrograms(t *testing.T) {
	suite.NeedCI(t) // a minute of an embedded cluster is slow to simulate
	program := Program{Workers: []Worker{{ID: "mailer"}, {ID: "indexer"}}}
	s := incidentOf(program, Event{After: 10 * second, Action: PowerFailure{map[Host]time.Duration{"a": 11 * minute}}})
	s.Replicas, s.Quiet = replicasOn("a", "b"), 90*second
	playOn(t, onlyEmbedded, s, expectWarnings("a, idle: unreachable", "a, idle: recovered from unreachable"))
}

func TestCrontabThatAStandbyCannotLoadIsOneWarning(t *testing.T) {
	line := Line{ID: "backup", Every: 5 * minute, Takes: second}
	s := incidentOf(Program{Crontab: &Crontab{Lines: []Line{line}}},
		Event{After: 20 * second, Action: Spoil{Replica: 2}},
		Event{After: 11 * minute, Action: Reload{Version: oldVersion}},
	)
	playOn(t, []Kind{Notifying}, s, expectWarnings("shop: bad crontab", "shop: recovered from bad crontab"))
}

func TestBadRevisionIsOneWarning(t *testing.T) {
	s := rolloutOf(failsInNewVersion, nil, newVersion, oldVersion)
	s.Program.Messages, s.Events[1].After, s.Quiet = true, 12*minute, 2*minute
	playOn(t, []Kind{Notifying}, s, expectWarnings("worker: bad revision", "worker: recovered from bad revision"))
}

// The cut-off node still has the role of the reporter. Its link may return just after it has failed to look up
// the new reporter, and it must then not adopt the failure that it finds in the cluster.
func TestFormerReporterSendsNoSecondRecovery(t *testing.T) {
	t.Parallel()
	for cut := 22 * second; cut < 34*second; cut += second {
		j := Play(t, Story{
			Cluster: Cluster{Kind: Polling, TTL: 12 * second, Latency: ms},
			Program: Program{
				Jobs:     []Job{{ID: "job", Every: minute, Takes: 40 * second}},
				Messages: true,
			},
			Replicas: replicasOn("a", "b"),
			Events:   []Event{{After: 70 * second, Action: CutOff{Replica: 0, For: cut}}},
			Quiet:    2 * minute,
		})
		if recoveries := filter(j.Messages, func(m *Message) bool { return m.IsRecovery }); len(recoveries) != 1 {
			t.Errorf("a cut of %v causes %d recoveries, want 1\n%v", cut, len(recoveries), j)
		}
	}
}
