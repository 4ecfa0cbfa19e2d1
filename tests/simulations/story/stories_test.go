package story

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
)

// In each of these stories, two features meet.

var (
	allKinds = []Kind{Notifying, Polling, InMemory}
	servers  = []Kind{Notifying, Polling}
)

// withEmbedded returns allKinds, and with -tags ci also the embedded cluster. A story takes about a
// second on that cluster, which is too slow for the quick check. The race detector makes it slower
// still, so CI plays the embedded variants only in its run without the detector.
func withEmbedded() []Kind {
	if !suite.CI || suite.Race {
		return allKinds
	}
	return slices.Concat(allKinds, onlyEmbedded)
}

// playOn plays a story on each kind of cluster, applies the rules, and then calls expect.
func playOn(t *testing.T, kinds []Kind, s Story, expect func(*testing.T, *Journal)) {
	t.Parallel()
	if suite.Race && !suite.Soak { // CI plays all kinds without the detector, and drawn stories of all kinds with it
		kinds = kinds[:1]
	}
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			s.Cluster.Kind = kind
			journal := Play(t, s)
			if _, ok := journal.settled(); s.IsTangled && !ok {
				t.Error("neither the exact rules nor the settled rule apply; lengthen the quiet time")
			}
			if violations := Check(journal); len(violations) > 0 {
				t.Fatal(Report(journal, violations))
			}
			if expect(t, journal); t.Failed() {
				t.Log(journal)
			}
		})
	}
}

func replicasOn(hosts ...Host) []Replica {
	var replicas []Replica
	for _, host := range hosts {
		replicas = append(replicas, Replica{host, oldVersion})
	}
	return replicas
}

// hostsOf returns the host of each run, as in "aab".
func hostsOf(runs []*Run) (hosts string) {
	for _, r := range runs {
		hosts += string(r.Process.Host)
	}
	return hosts
}

func expectHosts(t *testing.T, j *Journal, id, want string) {
	t.Helper()
	if got := hostsOf(j.RunsOf(id)); got != want {
		t.Errorf("%s has run on %q, want %q", id, got, want)
	}
}

func expectCounts(t *testing.T, j *Journal, id string, want cron.Counts) {
	t.Helper()
	status, err := cron.DecodeStatus(last(j.Snapshots).Status(id).Checkpoint)
	if err != nil || status.Counts != want {
		t.Errorf("%s has %s, %v; want %s", id, describe(status.Counts), err, describe(want))
	}
}

// countHeld returns how many ids the newest process holds at the end.
func countHeld(j *Journal) int {
	return len(filter(last(j.Snapshots).IDs, func(s highlander.IDStatus) bool { return s.Holder.Node == last(j.Processes).Node }))
}

// sixJobs has four long jobs and two short ones. A second replica joins while the long ones run.
func sixJobs(placement Placement) Story {
	s := Story{Replicas: replicasOn("a"), Events: []Event{{After: 125 * second, Action: Join{"b", oldVersion}}}, Quiet: 110 * second}
	for i, takes := range []time.Duration{90 * second, 90 * second, 90 * second, 90 * second, second, second} {
		s.Program.Jobs = append(s.Program.Jobs, Job{ID: fmt.Sprint("job", i), Placement: placement, Every: 2 * minute, Takes: takes})
	}
	return s
}

func expectSixJobs(moved int) func(*testing.T, *Journal) {
	return func(t *testing.T, j *Journal) {
		for _, job := range j.Story.Program.Jobs {
			expectCounts(t, j, job.ID, cron.Counts{Succeeded: 1})
		}
		if held := countHeld(j); held != moved {
			t.Errorf("the new replica holds %d jobs, want %d", held, moved)
		}
	}
}

func TestSpreadingInterruptsNoRun(t *testing.T) {
	playOn(t, withEmbedded(), sixJobs(Placement{Spread: true}), expectSixJobs(3))
}

func TestPreemptionInterruptsNoRun(t *testing.T) {
	placement := Placement{Priority: map[Host]int{"b": 10}, Preempt: map[Host]time.Duration{"b": 5 * second}}
	playOn(t, withEmbedded(), sixJobs(placement), expectSixJobs(6))
}

func TestTickRunsLateAfterAHang(t *testing.T) {
	for _, length := range []time.Duration{7 * second, 15 * second} {
		t.Run(length.String(), func(t *testing.T) {
			playOn(t, servers, Story{
				Program:  Program{Jobs: []Job{{ID: "job", Every: minute, Takes: second}}},
				Replicas: replicasOn("a", "b"),
				Events:   []Event{{Aim: Aim{minute, -100 * ms}, Action: Hang{length}}},
				Quiet:    30 * second,
			}, func(t *testing.T, j *Journal) {
				expectCounts(t, j, "job", cron.Counts{Succeeded: 1})
			})
		})
	}
}

func TestSuccessDuringAnOutageIsRecordedAndNotRerun(t *testing.T) {
	playOn(t, servers, Story{
		Program:  Program{Jobs: []Job{{ID: "job", Every: minute, Takes: 3 * second, Rerun: true}}},
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 61 * second, Action: Refuse{15 * second}}},
		Quiet:    30 * second,
	}, func(t *testing.T, j *Journal) {
		expectCounts(t, j, "job", cron.Counts{Succeeded: 1})
		expectHosts(t, j, "job", hostsOf(j.Runs[:1]))
	})
}

// spreadTenants returns a program with the options of examples/tenants.
func spreadTenants(n int, fault Fault) (p Program) {
	for i := range n {
		tenant := Child{ID: fmt.Sprint("tenant", i), Placement: Placement{Spread: true}, Fault: fault}
		p.Workers = append(p.Workers, Worker{Child: tenant, Backoff: 30 * second})
	}
	return p
}

func TestBrokenReplicaDisturbsOnlyItsShare(t *testing.T) {
	playOn(t, allKinds, Story{
		Program:  spreadTenants(12, Fault{Symptom: Fails, After: 10 * ms, Hosts: []Host{"c"}}),
		Replicas: replicasOn("a", "b"),
		Events:   []Event{{After: 2 * minute, Action: Join{"c", oldVersion}}},
		Quiet:    4 * minute,
	}, func(t *testing.T, j *Journal) {
		moved := filter(j.Runs, func(r *Run) bool { return r.Cause == highlander.ErrMoved && r.To > j.Quiet.From })
		if len(moved) < 4 || len(moved) > 6 { // its share is 4, and the other two may have to even out
			t.Errorf("%d healthy workers were stopped", len(moved))
		}
	})
}

// outages has the server hang and refuse, for lengths that sessions survive and that they do not.
func outages() (events []Event) {
	for _, length := range []time.Duration{7 * second, 9 * second, 15 * second, 20 * second} {
		events = append(events, Event{After: 30 * second, Action: Hang{length}}, Event{After: 30 * second, Action: Refuse{length}})
	}
	return events
}

func TestPreferredNodeRegainsItsIDAfterOutages(t *testing.T) {
	playOn(t, servers, Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Placement: Placement{Priority: map[Host]int{"a": 10}}}}},
		Replicas: replicasOn("a"),
		Events:   append([]Event{{After: 5 * second, Action: Join{"b", oldVersion}}, {Action: Join{"c", oldVersion}}}, outages()...),
		Quiet:    30 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aaaaaaaaa")
	})
}

func TestOutagesDoNotDelayAFailBack(t *testing.T) {
	placement := Placement{Priority: map[Host]int{"a": 10}, Preempt: map[Host]time.Duration{"a": 5 * second}}
	events := append([]Event{{After: 5 * second, Action: Join{"b", oldVersion}}}, outages()...)
	playOn(t, servers, Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Placement: placement}}},
		Replicas: replicasOn("a"),
		Events:   append(events, Event{After: 30 * second, Action: Deploy{Version: newVersion, Replicas: 1}}),
		Quiet:    10 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aaaaaaaaaba")
	})
}

func TestSpreadIDsStayWhereTheyWereAfterOutages(t *testing.T) {
	playOn(t, servers, Story{
		Program:  spreadTenants(9, Fault{}),
		Replicas: replicasOn("a", "b", "c"),
		Events:   append([]Event{{After: 2 * minute, Action: Hang{ms}}}, outages()...),
		Quiet:    30 * second,
	}, func(t *testing.T, j *Journal) {
		for _, w := range j.Story.Program.Workers {
			hosts := hostsOf(filter(j.RunsOf(w.ID), func(r *Run) bool { return r.To > 2*minute }))
			if hosts != strings.Repeat(hosts[:1], 9) {
				t.Errorf("%s has run on %q, want nine runs on one host", w.ID, hosts)
			}
		}
	})
}

func TestFailingTenantRestartsNoOther(t *testing.T) {
	playOn(t, allKinds, oneFailingTenant(100*ms, 6*minute), expectOnlyOneTenantMoves)
}

// The failing tenant keeps each lease long enough for placement to notice it.
func TestSlowlyFailingTenantRestartsNoOther(t *testing.T) {
	playOn(t, withEmbedded(), oneFailingTenant(2*second, 90*second), expectOnlyOneTenantMoves)
}

// oneFailingTenant has 20 healthy tenants, and tenant0, which fails on every host.
func oneFailingTenant(failsAfter, quiet time.Duration) Story {
	s := Story{Program: spreadTenants(21, Fault{}), Replicas: replicasOn("a", "b", "c"), Quiet: quiet}
	s.Program.Workers[0].Fault = Fault{Symptom: Fails, After: failsAfter}
	return s
}

func expectOnlyOneTenantMoves(t *testing.T, j *Journal) {
	const spreadBy = 30 * second
	loads, failingLeases := map[Host]int{}, map[uint64]bool{}
	for _, r := range j.Runs {
		switch {
		case r.ID == "tenant0":
			if r.From > spreadBy {
				failingLeases[r.Token] = true
			}
		case r.From > spreadBy:
			t.Errorf("%s has restarted at %s, after the healthy workers were spread", r.ID, clock(r.From))
		case r.Ending == Running:
			loads[r.Process.Host]++
		}
	}

	if got := slices.Sorted(maps.Values(loads)); !slices.Equal(got, []int{6, 7, 7}) {
		t.Errorf("the hosts have %v healthy workers, want 6, 7 and 7", got)
	}
	if len(failingLeases) <= 2*len(j.Story.Replicas) {
		t.Errorf("the failing worker has had %d more leases, want two rounds of the hosts", len(failingLeases))
	}
}

func TestJobKeepsItsOwnCheckpointAfterAKill(t *testing.T) {
	for name, events := range map[string][]Event{
		"restart":   {{After: 32 * second, Action: Kill{RestartAfter: second}}},
		"take-over": {{After: 5 * second, Action: Join{"b", oldVersion}}, {After: 27 * second, Action: Kill{}}},
	} {
		t.Run(name, func(t *testing.T) {
			playOn(t, withEmbedded(), Story{
				Program:  Program{Jobs: []Job{{ID: "job", Checkpoint: true, Every: 30 * second, Takes: 5 * second}}},
				Replicas: replicasOn("a"),
				Events:   events,
				Quiet:    70 * second,
			}, func(t *testing.T, j *Journal) {
				expectCounts(t, j, "job", cron.Counts{Succeeded: 2, Interrupted: 1})
				for i, r := range j.Runs {
					if !r.Saved || r.Loaded != i {
						t.Errorf("run %d has loaded %d, and saved: %t", r.Number, r.Loaded, r.Saved)
					}
				}
			})
		})
	}
}

func TestJobLeavesTheHostOnWhichItFails(t *testing.T) {
	fault := Fault{Symptom: Fails, After: second, Hosts: []Host{"a"}}
	playOn(t, withEmbedded(), Story{
		Program:  Program{Jobs: []Job{{ID: "job", Fault: fault, Every: 15 * second, Takes: second}}},
		Replicas: replicasOn("a"),
		Events:   []Event{{After: 5 * second, Action: Join{"b", oldVersion}}},
		Quiet:    90 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "job", "aaabbb")
		if history := last(j.Snapshots).Status("job").History; len(history) != 1 || history[0].Reason != highlander.ReasonFailed {
			t.Errorf("the history is %+v, want one lease that has failed", history)
		}
	})
}

// Ten minutes would be over long before the next tick.
func TestDailyJobStaysAwayFromAPreferredHostForSeveralTicks(t *testing.T) {
	const day = 24 * time.Hour
	fault := Fault{Symptom: Fails, After: second, Hosts: []Host{"a"}}
	placement := Placement{Priority: map[Host]int{"a": 1}, Preempt: map[Host]time.Duration{"a": 30 * second}}
	playOn(t, []Kind{InMemory}, Story{
		Program:  Program{Jobs: []Job{{ID: "job", Placement: placement, Fault: fault, Every: day, Takes: second}}},
		Replicas: replicasOn("a", "b"),
		Quiet:    8*day + minute,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "job", "aaabbbba")
	})
}

func TestOtherReplicaOfABadHostGetsOneTick(t *testing.T) {
	fault := Fault{Symptom: Fails, After: second, Hosts: []Host{"a"}}
	placement := Placement{Priority: map[Host]int{"a": 1}}
	playOn(t, servers, Story{
		Program:  Program{Jobs: []Job{{ID: "job", Placement: placement, Fault: fault, Every: 15 * second, Takes: second}}},
		Replicas: replicasOn("a", "a"),
		Events:   []Event{{After: 5 * second, Action: Join{"b", oldVersion}}},
		Quiet:    90 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "job", "aaaabb")
	})
}

// Four failures are never within the window of the restart intensity, so only their number in a row
// moves the worker.
func TestSlowCrashLoopMovesToAGoodHost(t *testing.T) {
	fault := Fault{Symptom: Fails, After: 2 * second, Hosts: []Host{"a"}}
	playOn(t, withEmbedded(), Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Fault: fault}}},
		Replicas: replicasOn("a"),
		Events:   []Event{{After: 5 * second, Action: Join{"b", oldVersion}}},
		Quiet:    15 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aaaab")
		if p := j.Processes[0]; p.Stopping != Never {
			t.Errorf("%v has stopped, want it to stay as a standby", p)
		}
	})
}

func TestCleanExitsAreNoFailuresInARow(t *testing.T) {
	playOn(t, withEmbedded(), Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Fault: Fault{Symptom: Exits, After: 2 * second}, Backoff: 30 * second}}},
		Replicas: replicasOn("a", "b"),
		Quiet:    65 * second, // an embedded cluster forms in 4 s
	}, func(t *testing.T, j *Journal) {
		if status := last(j.Snapshots).Status("worker"); len(j.Runs) < 30 || len(status.History) > 0 || status.Failures > 0 {
			t.Errorf("after %d runs: %s; want 30 runs under one lease, and no failure", len(j.Runs), describeStatus(status))
		}
	})
}

func TestGoodOldReplicaOutlastsTwoFailingNewOnes(t *testing.T) {
	for _, symptom := range []Symptom{Fails, Exits} {
		t.Run(string(symptom), func(t *testing.T) {
			fault := Fault{Symptom: symptom, After: second, Version: newVersion}
			playOn(t, withEmbedded(), Story{
				Program:  Program{Workers: []Worker{{ID: "worker", Placement: Placement{Newest: true}, Fault: fault}}},
				Replicas: replicasOn("a"),
				Events: []Event{
					{After: 5 * second, Action: Join{"b", oldVersion}},
					{After: 5 * second, Action: Join{"c", oldVersion}},
					{After: 5 * second, Action: Deploy{Version: newVersion, Replicas: 2, Surge: true, MinReady: 2 * second}},
				},
				Quiet: 3 * minute,
			}, func(t *testing.T, j *Journal) {
				if r := last(j.Runs); r.Process.Host != "c" || r.From > j.Quiet.From+30*second {
					t.Errorf("the last run starts on %v at %s, want the old replica within 30s of the deploy", r.Process, clock(r.From))
				}
				broken := filter(j.Runs, func(r *Run) bool { return r.Process.Version == newVersion })
				if turns := hostsOf(slices.CompactFunc(broken, (*Run).sharesLease)); turns != "ab" {
					t.Errorf("the new replicas have had their turns on %q, want one each", turns)
				}
			})
		})
	}
}

func TestOnlyTheNextNodePreempts(t *testing.T) {
	placement := Placement{Priority: map[Host]int{"b": 10, "c": 5}, Preempt: map[Host]time.Duration{"c": 5 * second}}
	playOn(t, withEmbedded(), Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Placement: placement}}},
		Replicas: replicasOn("a"),
		Events: []Event{
			{After: 5 * second, Action: Join{"b", oldVersion}},
			{After: 5 * second, Action: Join{"c", oldVersion}},
			{After: minute, Action: Leave{1}}, // now c is next
		},
		Quiet: 10 * second,
	}, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "ac")
		if stopped := j.Runs[0].Told; stopped < last(j.Events).From {
			t.Errorf("the holder is stopped at %s, while b is next", clock(stopped))
		}
	})
}

func TestUnhealthyRunsAddUpToABackoff(t *testing.T) {
	worker := Worker{ID: "worker", Fault: Fault{Symptom: FailsCheck}, Backoff: 30 * second, Health: &highlander.HealthCheck{}}
	playOn(t, allKinds, Story{
		Program:  Program{Workers: []Worker{worker}},
		Replicas: replicasOn("a"),
		Quiet:    8 * minute,
	}, func(t *testing.T, j *Journal) {
		var paused []bool
		for i, r := range j.Runs[1:] {
			paused = append(paused, r.From > j.Runs[i].To)
		}
		if want := []bool{false, false, false, true, true}; !slices.Equal(paused, want) {
			t.Errorf("pauses before the restarts: %v, want %v", paused, want)
		}
		if failures := last(j.Snapshots).Status("worker").Failures; failures != 5 {
			t.Errorf("it shows %d failures in a row, want 5", failures)
		}
	})
}

func TestFailingNewReplicasPreemptOnlyEveryTenMinutes(t *testing.T) {
	placement := Placement{Newest: true, Preempt: map[Host]time.Duration{"b": 30 * second, "c": 30 * second}}
	fault := Fault{Symptom: Fails, After: second, Version: newVersion}
	playOn(t, []Kind{InMemory}, Story{
		Program:  Program{Workers: []Worker{{ID: "worker", Placement: placement, Fault: fault}}},
		Replicas: replicasOn("a"),
		Events:   []Event{{After: 5 * second, Action: Join{"b", newVersion}}, {After: 5 * second, Action: Join{"c", newVersion}}},
		Quiet:    time.Hour,
	}, func(t *testing.T, j *Journal) {
		late := filter(j.Runs, func(r *Run) bool { return r.Process.Host == "a" && r.From > 30*minute })
		if len(late) != 3 {
			t.Errorf("the sound replica has restarted %d times in the second half hour, want 3", len(late))
		}
	})
}

// A standby renews its session every quarter of the TTL. Here b gets the lease late in that interval,
// and the outage begins before its first renewal as a holder is stored.
func TestOutageBeginsRightAfterAHandOver(t *testing.T) {
	playOn(t, []Kind{Notifying}, Story{
		Cluster:  Cluster{TTL: 12 * second, Latency: 5 * ms},
		Program:  Program{Workers: []Worker{{ID: "worker", StopTime: second}}},
		Replicas: replicasOn("a"),
		Events: []Event{
			{After: 5 * second, Action: Join{"b", oldVersion}},
			{After: 10500 * ms, Action: Request{Verb: Move, ID: "worker"}},
			{Aim: Aim{Every: minute, Offset: 16675 * ms}, Action: Refuse{5 * second}},
		},
		Quiet: minute,
	}, func(t *testing.T, j *Journal) {
		if r := j.RunsOf("worker")[1]; r.Cause != highlander.ErrLeaseLost {
			t.Errorf("the story misses its moment: the run on %v ends with %v", r.Process, r.Cause)
		}
	})
}
