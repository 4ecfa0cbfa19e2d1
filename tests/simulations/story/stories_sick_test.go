package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/connect/servererr"
)

var (
	prefersA   = Placement{Priority: map[Host]int{"a": 10, "b": 5}}
	returnsToA = Placement{Priority: prefersA.Priority, Preempt: map[Host]time.Duration{"a": 10 * second}}

	// These cuts end the leases of a crontab's jobs, but not the lease of the crontab's name.
	shortCuts = Sicken{Host: "a", Link: Flaps, Down: 8 * second, Up: 12 * second}
	twoCuts   = Sicken{Host: "a", Link: Flaps, Down: 8 * second, Up: 12 * second, Times: 2}

	backups = &Crontab{Lines: []Line{{ID: "backup", Every: 30 * second, Takes: 25 * second}}}
)

func placedWorker(p Placement) Program {
	return Program{Workers: []Worker{{ID: "worker", Placement: p}}}
}

func sickFrom30s(p Program, sickness Sicken, quiet time.Duration) Story {
	return Story{Program: p, Replicas: replicasOn("a", "b", "c"), Events: []Event{{After: 30 * second, Action: sickness}}, Quiet: quiet}
}

func TestCrontabLeavesASickHost(t *testing.T) {
	playOn(t, servers, sickFrom30s(Program{Crontab: backups}, shortCuts, 3*minute), func(t *testing.T, j *Journal) {
		if stopped := filter(j.Runs, func(r *Run) bool { return r.Ending == Stopped }); len(stopped) > 2 {
			t.Errorf("%d backups are interrupted, want at most 2", len(stopped))
		}
	})
}

func TestPreferredWorkerLeavesASickHostAtItsSecondLoss(t *testing.T) {
	playOn(t, servers, sickFrom30s(placedWorker(prefersA), shortCuts, 2*minute), func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aab")
	})
}

// The link comes back before the standby's next renewal, so host "a" does not yet know that it was the only
// host to be cut off.
func TestWorkDoesNotResumeOnAHostThatIsAboutToGoLast(t *testing.T) {
	s := sickFrom30s(placedWorker(prefersA), Sicken{Host: "a", Link: Flaps, Down: 6700 * ms, Up: 12 * second}, minute)
	s.Replicas = replicasOn("a", "b")
	playOn(t, servers, s, func(t *testing.T, j *Journal) { expectHosts(t, j, "worker", "aab") })
}

func TestWorkResumesAtOnceIfNoNodeCanBeAWitness(t *testing.T) {
	oneCut := Sicken{Host: "a", Link: Flaps, Down: 8 * second, Times: 1}
	hang := Event{After: 30 * second, Action: Hang{7 * second}}
	for name, events := range map[string][]Event{
		"the standby has the same outage": {hang},
		"the standby has left":            {{After: 30 * second, Action: Leave{Replica: 1}}, hang},
	} {
		t.Run(name, func(t *testing.T) {
			s := sickFrom30s(placedWorker(prefersA), oneCut, minute)
			s.Replicas, s.Events = replicasOn("a", "b"), append(s.Events, events...)
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				expectHosts(t, j, "worker", "aaa")
				if after := last(j.Runs).From - last(j.Outages).To; after > 1500*ms {
					t.Errorf("the worker starts %v after the outage", after)
				}
			})
		})
	}
}

func TestHostThatStaysSickDoesNotPreemptAgain(t *testing.T) {
	longCuts := Sicken{Host: "a", Link: Flaps, Down: 15 * second, Up: 25 * second}
	playOn(t, []Kind{Notifying}, sickFrom30s(placedWorker(returnsToA), longCuts, failedLastTime+3*minute), func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "abac") // b still goes last after its move
	})
}

func TestSickEmbeddedHostDoesNotPreemptAgain(t *testing.T) {
	if !slices.Contains(withEmbedded(), Embedded) {
		t.Skip("this test runs with -tags ci, without the race detector")
	}
	for name, c := range map[string]Cluster{"quorum": {NoPorts: true}, "no quorum": {NoPorts: true, NoQuorum: true}} {
		t.Run(name, func(t *testing.T) {
			s := sickFrom30s(placedWorker(returnsToA), Sicken{Host: "a", Link: Flaps, Down: 15 * second, Up: 25 * second, Times: 2}, 3*minute)
			s.Cluster = c
			playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) { expectHosts(t, j, "worker", "abac") })
		})
	}
}

func TestPreemptionIsCountedFromTheReturnOfTheNode(t *testing.T) {
	oneCut := Sicken{Host: "a", Link: Flaps, Down: 15 * second, Times: 1}
	playOn(t, servers, sickFrom30s(placedWorker(returnsToA), oneCut, minute), func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aba")
		if after := last(j.Runs).From - j.Sickness.Cuts[0].To; after < 10*second || after > 10*second+2*handOverTime {
			t.Errorf("the worker returns %v after the link, want 10s", after)
		}
	})
}

func TestRecoveredHostGetsItsWorkBack(t *testing.T) {
	playOn(t, []Kind{Notifying}, sickFrom30s(placedWorker(returnsToA), twoCuts, failedLastTime+minute), func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aaba")
		if after := last(j.Runs).From - last(j.Sickness.Cuts).To; after < failedLastTime {
			t.Errorf("the worker returns %v after the last cut, want %v", after, failedLastTime)
		}
	})
}

func TestLeasesThatAreLostInOneOutageAreOneLoss(t *testing.T) {
	p := placedWorker(prefersA)
	p.Workers = append(p.Workers, Worker{ID: "quick", Placement: prefersA, Shutdown: 3 * second})
	oneCut := Sicken{Host: "a", Link: NoRequests, Down: 10 * second, Times: 1}
	playOn(t, servers, sickFrom30s(p, oneCut, minute), func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aa")
		expectHosts(t, j, "quick", "aa")
	})
}

func TestCutsThatCostNoLeaseMoveNothing(t *testing.T) {
	p := placedWorker(prefersA)
	p.Workers[0].Shutdown = second
	playOn(t, servers, sickFrom30s(p, twoCuts, minute), func(t *testing.T, j *Journal) { expectHosts(t, j, "worker", "a") })
}

func TestSickStandbyIsPassedOver(t *testing.T) {
	sickStandby := shortCuts
	sickStandby.Host = "b"
	s := sickFrom30s(placedWorker(prefersA), sickStandby, minute)
	s.Events = append(s.Events, Event{After: 75 * second, Action: Leave{}})
	playOn(t, servers, s, func(t *testing.T, j *Journal) { expectHosts(t, j, "worker", "ac") })
}

// The holder leaves just after the link of its heir has gone down for the second time.
func TestSickHeirPassesOnAnIDThatItGotDuringItsOutage(t *testing.T) {
	sickHeir := twoCuts
	sickHeir.Host, sickHeir.Down = "b", 8500*ms
	s := sickFrom30s(placedWorker(prefersA), sickHeir, minute)
	s.Events = append(s.Events, Event{After: sickHeir.Down + sickHeir.Up + second, Action: Leave{}})
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		if on := last(j.Runs).Process.Host; on != "c" {
			t.Errorf("the worker stays on %s", on)
		}
	})
}

func TestSickHostLetsARunEndBeforeItGivesUpTheJob(t *testing.T) {
	p := placedWorker(prefersA)
	p.Jobs = []Job{{ID: "job", Placement: prefersA, Shutdown: second, Every: minute, Takes: 40 * second}}
	s := sickFrom30s(p, twoCuts, 80*second)
	s.Events[0].After = 50 * second
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "job", "ab")
		if r := j.RunsOf("job")[0]; r.Ending != Returned {
			t.Errorf("the run on the sick host has %s", r.Ending)
		}
	})
}

func TestSickHostWorksIfNoOtherCan(t *testing.T) {
	ineligible := Worker{ID: "worker", Ineligible: []Host{"b"}}
	failing := Worker{ID: "worker", Fault: Fault{Symptom: Fails, After: 100 * ms, Hosts: []Host{"b"}}, Backoff: 10 * second}
	for name, worker := range map[string]Worker{"ineligible": ineligible, "failing": failing} {
		t.Run(name, func(t *testing.T) {
			// The job makes host "b" join the cluster even if it cannot run the worker, so that "b" witnesses
			// the cuts of "a".
			s := sickFrom30s(Program{Workers: []Worker{worker}, Jobs: []Job{{ID: "job", Every: minute}}}, twoCuts, 2*minute)
			s.Replicas = replicasOn("a", "b")
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				if r := last(j.RunsOf("worker")); r.Process.Host != "a" || r.From > last(j.Sickness.Cuts).To+5*second {
					t.Errorf("the last run has started on %v at %s", r.Process, clock(r.From))
				}
			})
		})
	}
}

func TestSickHostDoesNotGiveAnIDToAHostOnWhichItHasFailed(t *testing.T) {
	p := placedWorker(prefersA)
	p.Workers = append(p.Workers, Worker{Backoff: 10 * second,
		ID:        "picky",
		Shutdown:  second, // with this short time to stop, the child survives the cuts
		Placement: Placement{Priority: map[Host]int{"b": 1}, Preempt: map[Host]time.Duration{"b": second}},
		Fault:     Fault{Symptom: Fails, After: 100 * ms, Hosts: []Host{"b"}}})
	s := sickFrom30s(p, twoCuts, minute)
	s.Replicas = replicasOn("a", "b")
	playOn(t, servers, s, func(t *testing.T, j *Journal) {
		expectHosts(t, j, "worker", "aab")
		if r := last(j.RunsOf("picky")); r.From > j.Sickness.Cuts[0].From {
			t.Errorf("picky starts again at %s", clock(r.From))
		}
	})
}

func TestRepeatedOutagesOfTheServerMoveNothing(t *testing.T) {
	for name, outage := range map[string]func(time.Duration) Action{
		"hang":        func(d time.Duration) Action { return Hang{d} },
		"refuse":      func(d time.Duration) Action { return Refuse{d} },
		"block":       func(d time.Duration) Action { return Block{d, servererr.Slow} },
		"switch-over": func(d time.Duration) Action { return SwitchOver{d} },
	} {
		t.Run(name, func(t *testing.T) {
			s := Story{Program: placedWorker(prefersA), Replicas: replicasOn("a", "b", "c"), Quiet: 30 * second}
			s.Program.Crontab = backups
			for _, length := range []time.Duration{7 * second, 8 * second, 9 * second} {
				s.Events = append(s.Events, Event{After: 20 * second, Action: outage(length)})
			}
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				expectHosts(t, j, "worker", "aaaa")
				isMoved := func(r *Run) bool { return r.Cause == highlander.ErrMoved }
				if on := hostsOf(j.Runs); strings.Trim(on, "a") != "" || slices.ContainsFunc(j.Runs, isMoved) {
					t.Errorf("the work has run on %q", on)
				}
			})
		})
	}
}
