package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// host is the state that the eligibility check of a node looks at.
type host struct {
	isBroken  atomic.Bool
	checks    atomic.Int64
	failsEach int64 // if set to n > 0, every nth check fails
	takes     time.Duration
	interval  time.Duration
}

func (h *host) config() Config {
	check := func(ctx context.Context) error {
		retry.Sleep(ctx, h.takes)
		if n := h.checks.Add(1); h.isBroken.Load() || h.failsEach > 0 && n%h.failsEach == 0 {
			return errors.New("no mount")
		}
		return nil
	}
	return Config{Name: "shop", Options: []highlander.Option{highlander.WithEligibility(highlander.Eligibility{Check: check, Interval: h.interval})}}
}

func scheduled(schedule string, job Job) Job {
	job.Schedule = schedule
	return job
}

func (w *world) failedChecks() (failed []hooks.FailedCheck) {
	report, err := w.operator.Inspect(w.t.Context())
	must(w.t, err)
	for _, m := range report.Members {
		failed = append(failed, hooks.FailedChecksIn(m.Hint)...)
	}
	return failed
}

func TestNoRunStartsWhileTheCheckFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		w.serveSet("a", a.config(), hourly("x", 0), hourly("y", 0))
		w.serve("b", hourly("x", 0), hourly("y", 0))
		w.until("1h59m59s")
		a.isBroken.Store(true)
		w.until("2h0m7s")
		w.expectStarts("x@01:00/a x@02:00/b y@01:00/a y@02:00/b")

		report, err := w.operator.Inspect(t.Context())
		must(t, err)
		for _, id := range report.IDs {
			if len(id.History) != 1 || id.History[0].Reason != highlander.ReasonIneligible {
				t.Errorf("the history of %s is %+v", id.ID, id.History)
			}
		}
	})
}

func TestFailedCheckCutsNoRunAndHoldsUpNoOtherLine(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{hourly("long", 90*time.Minute), scheduled("10,20 1 * * *", hourly("short", 0))}
		w.until("50m")
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("1h5m")
		a.isBroken.Store(true)
		w.until("1h21m")
		w.expectStarts("long@01:00/a short@01:10/b short@01:20/b")

		w.until("3h1m")
		w.expectStarts("long@01:00/a long@03:00/b short@01:10/b short@01:20/b")
		if counts := w.status("shop/long").Counts; counts != (cron.Counts{Succeeded: 1, Skipped: 1}) {
			t.Errorf("the counts are %+v", counts)
		}
	})
}

func TestRunThatOutlastsTheMoveEndsLikeAnyOther(t *testing.T) {
	for _, end := range []string{"shutdown", "stop", "background"} {
		t.Run(end, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var a host
				long := scheduled("0 1 * * *", hourly("long", 0))
				var isRunning atomic.Bool
				long.Run = func(ctx context.Context) error {
					isRunning.Store(true)
					defer isRunning.Store(false)
					if retry.Sleep(ctx, 20*time.Minute+time.Second) && end == "background" {
						cronline.GoOnInBackground(ctx, nil)
					}
					<-ctx.Done()
					return nil
				}
				jobs := []Job{long, scheduled("10 1 * * *", hourly("short", 0))}
				node := w.serveSet("a", a.config(), jobs...)
				w.serve("b", jobs...)
				w.until("1h5m")
				a.isBroken.Store(true)
				if w.until("1h20m"); !isRunning.Load() {
					t.Fatal("the move has ended the run")
				}

				switch end {
				case "shutdown":
					node.stop()
				case "stop":
					must(t, w.client.Stop(t.Context(), "shop/long"))
				}
				w.until("1h21m")
				if holder, err := w.operator.Lookup(t.Context(), "shop/long"); isRunning.Load() || !strings.HasPrefix(holder.Node, "b") {
					t.Errorf("the run is going: %v; the job is on %q: %v", isRunning.Load(), holder.Node, err)
				}
			})
		})
	}
}

func TestRunThatMakesTheCheckFailHoldsUpOnlyALoneNode(t *testing.T) {
	for nodes, want := range map[string]string{"a": "", "ab": " light@01:10/b"} {
		t.Run(nodes, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var a host
				heavy := hourly("heavy", 0)
				heavy.Run = func(context.Context) error {
					a.isBroken.Store(true)
					defer a.isBroken.Store(false)
					time.Sleep(20 * time.Minute)
					return nil
				}
				jobs := []Job{heavy, scheduled("10 1 * * *", hourly("light", 0))}
				w.serveSet("a", a.config(), jobs...)
				if nodes == "ab" {
					w.serve("b", jobs...)
				}
				w.until("1h11m")
				w.expectStarts("heavy@01:00/a" + want)

				w.until("1h20m6s")
				if counts := w.status("shop/light").Counts; counts != (cron.Counts{Succeeded: 1}) || len(w.failedChecks()) > 0 {
					t.Errorf("the counts are %+v, and the nodes still publish %v", counts, w.failedChecks())
				}
			})
		})
	}
}

func TestSetMovesAfterAFailureOnlyIfItsNodeIsIneligible(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		job := hourly("x", 0)
		job.Run = func(ctx context.Context) error {
			a.isBroken.Store(cron.TickOf(ctx).Hour() == 2)
			return errors.New("exit 1")
		}
		w.serveSet("a", a.config(), job)
		w.serve("b", job)
		for _, step := range [][2]string{{"1h1m", "a"}, {"2h1m", "b"}} {
			w.until(step[0])
			if holder, err := w.operator.Lookup(t.Context(), "shop"); !strings.HasPrefix(holder.Node, step[1]) {
				t.Errorf("after %s the holder is %q: %v", step[0], holder.Node, err)
			}
		}
	})
}

func TestRunsThatAreDueTogetherShareOneCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{takes: 3 * time.Second}
		var jobs []Job
		for i := range 200 {
			jobs = append(jobs, hourly(fmt.Sprint("job", i), 0))
		}
		w.until("59m")
		w.serveSet("a", a.config(), jobs...)
		w.until("59m59s")
		before := a.checks.Load()
		w.until("1h0m4s")
		if checks := a.checks.Load() - before; checks != 1 || len(w.starts) != len(jobs) {
			t.Errorf("%d runs have started after %d checks", len(w.starts), checks)
		}
	})
}

func TestCheckThatIsSlowerThanTheScheduleLetsRunsStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{takes: 4 * time.Second}
		job := scheduled("@every 2s", hourly("x", 0))
		w.serveSet("a", a.config(), job)
		w.until("1m10s")
		if counts := w.status("shop/x").Counts; counts.Succeeded < 10 {
			t.Errorf("the counts are %+v", counts)
		}
	})
}

func TestGlitchOfTheCheckCostsNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{failsEach: 4}
		w.serveSet("a", a.config(), scheduled("@every 2s", hourly("x", 0)))
		w.until("43s")
		if counts := w.status("shop/x").Counts; counts != (cron.Counts{Succeeded: 21}) {
			t.Errorf("the counts are %+v", counts)
		}
	})
}

func TestRebootProgramThatMakesTheCheckFailCostsNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, node := range []string{"a", "b"} {
			var h host
			daemon := scheduled("@reboot", hourly("daemon", 0))
			daemon.Run = func(ctx context.Context) error {
				h.isBroken.Store(true)
				defer h.isBroken.Store(false)
				<-ctx.Done()
				return nil
			}
			w.serveSet(node, h.config(), daemon, scheduled("*/5 * * * *", hourly("x", 0)))
		}
		w.until("19m")
		w.expectStarts("daemon@00:00/a daemon@00:06/b daemon@00:11/a daemon@00:16/b x@00:05/b x@00:10/a x@00:15/b")
	})
}

func TestRebootProgramLeavesABrokenHostEachTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a, b host
		jobs := []Job{scheduled("@reboot", hourly("daemon", 24*time.Hour)), scheduled("0,30 * * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serveSet("b", b.config(), jobs...)
		for i, broken := range []*host{&a, &b, &a} {
			w.until(fmt.Sprintf("%dh50m", i))
			a.isBroken.Store(broken == &a)
			b.isBroken.Store(broken == &b)
		}
		w.until("3h2m")
		w.expectStarts("daemon@00:00/a daemon@01:01/b daemon@02:01/a daemon@03:01/b x@00:30/a x@01:00/b x@01:30/b x@02:00/a x@02:30/a x@03:00/b")
	})
}

func TestQueuedRunGetsItsOwnCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		w.maxRuns = 1
		jobs := []Job{hourly("x", 3*time.Second), hourly("y", 0)}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("1h0m1s")
		a.isBroken.Store(true)
		w.until("1h1m")
		w.expectStarts("x@01:00/a y@01:00/b")
	})
}

func TestRebootLineThatHasEndedHoldsUpNoMove(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a, b host
		jobs := []Job{scheduled("@reboot", hourly("once", 0)), scheduled("* * * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serveSet("b", b.config(), jobs...)
		for i, broken := range []*host{&a, &b, &a} {
			w.until(fmt.Sprintf("%dm30s", i))
			a.isBroken.Store(broken == &a)
			b.isBroken.Store(broken == &b)
		}
		w.until("3m7s")
		w.expectStarts("once@00:00/a once@00:01/b once@00:02/a once@00:03/b x@00:01/b x@00:02/a x@00:03/b")
	})
}

func TestBackgroundProcessHoldsUpNoMove(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		server := scheduled("1 0 * * *", hourly("server", 0))
		server.Run = func(ctx context.Context) error {
			cronline.GoOnInBackground(ctx, nil)
			<-ctx.Done()
			return nil
		}
		jobs := []Job{server, hourly("x", 0)}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("30m")
		a.isBroken.Store(true)
		w.until("1h0m56s") // the late tick waits for the other job, whose lease node "a" still holds
		w.expectStarts("server@00:01/a x@01:00/b")
	})
}

func TestBriefFailureOfTheCheckMovesNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{scheduled("@reboot", hourly("daemon", 24*time.Hour)), hourly("x", 0)}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("59m59s")
		a.isBroken.Store(true)
		w.until("1h0m3.5s")
		a.isBroken.Store(false)
		w.until("1h0m4.5s")
		w.expectStarts("daemon@00:00/a x@01:00/a")
	})
}

func TestLoneNodeKeepsTheCrontabUntilAStandbyComes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{scheduled("@reboot", hourly("once", 0)), hourly("x", 0), hourly("paused", 0)}
		w.serveSet("a", a.config(), jobs...)
		w.until("59m")
		a.isBroken.Store(true)
		w.until("1h1m")
		must(t, w.client.Pause(t.Context(), "shop/paused"))
		must(t, w.client.Resume(t.Context(), "shop/paused"))
		a.isBroken.Store(false)
		w.until("1h2m")
		w.expectStarts("once@00:00/a x@01:00/a")

		a.isBroken.Store(true)
		w.until("2h30m")
		w.serve("b", jobs...)
		w.until("2h31m")
		w.expectStarts("once@00:00/a once@02:30/b paused@02:00/b x@01:00/a x@02:00/b")
	})
}

// "highlander status" needs the skipped ticks to show which run is hanging.
func TestRunRecordsSkippedTicksWhileTheCheckFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		w.serveSet("a", a.config(), hourly("hangs", 24*time.Hour), scheduled("30 * * * *", hourly("x", 0)))
		w.until("1h1m")
		a.isBroken.Store(true)
		w.until("4h1m")
		if counts := w.status("shop/hangs").Counts; counts != (cron.Counts{Skipped: 3}) {
			t.Errorf("the counts are %+v", counts)
		}
	})
}

func TestShortQueuedRunsShareASlowCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{takes: 2 * time.Second}
		w.maxRuns = 1
		const runTime = 1500 * time.Millisecond
		w.serveSet("a", a.config(), hourly("x", runTime), hourly("y", runTime), hourly("z", runTime))
		w.until("1h0m6s")
		w.expectStarts("x@01:00/a y@01:00/a z@01:00/a")
	})
}

func TestLateRunsKeepTheirOrderAfterAFailedCheck(t *testing.T) {
	for _, nodes := range []string{"a", "ab"} {
		t.Run(nodes, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var a host
				jobs := []Job{scheduled("20 1 * * *", hourly("upload", 0)), scheduled("10 1 * * *", hourly("dump", 5*time.Minute))}
				w.serveSet("a", a.config(), jobs...)
				w.until("1h")
				a.isBroken.Store(true)
				w.until("1h30m")
				if nodes == "ab" {
					w.serve("b", jobs...)
				} else {
					a.isBroken.Store(false)
				}
				last := nodes[len(nodes)-1:]
				w.until("1h34m")
				w.expectStarts("dump@01:10/" + last)
				w.until("1h36m")
				w.expectStarts("dump@01:10/" + last + " upload@01:20/" + last)
			})
		})
	}
}

func TestTriggerReplacesNoRunThatWaitsForTheCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		w.serveSet("a", a.config(), hourly("x", 0))
		w.until("10m")
		a.isBroken.Store(true)
		must(t, w.client.Trigger(t.Context(), "shop/x"))
		if err := w.client.Trigger(t.Context(), "shop/x"); !errors.Is(err, cron.ErrRunning) {
			t.Errorf("the second trigger has returned %v", err)
		}
		a.isBroken.Store(false)
		w.until("11m")
		if counts := w.status("shop/x").Counts; counts != (cron.Counts{Succeeded: 1, Triggered: 1}) {
			t.Errorf("the counts are %+v", counts)
		}
	})
}

func TestRebootProgramLeavesAHostThatBreaksAgainAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a, b host
		daemon := scheduled("@reboot", hourly("daemon", 24*time.Hour))
		daemon.Drain = -1
		jobs := []Job{daemon, scheduled("* * * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serveSet("b", b.config(), jobs...)
		for i, broken := range []*host{&a, &b, &a} {
			w.until(fmt.Sprintf("%dm30s", 2*i))
			a.isBroken.Store(broken == &a)
			b.isBroken.Store(broken == &b)
		}
		w.until("5m42s")
		w.expectStarts("daemon@00:00/a daemon@00:01/b daemon@00:03/a daemon@00:05/b x@00:01/b x@00:02/b x@00:03/a x@00:04/a x@00:05/b")
	})
}

func TestLongIntervalDoesNotProlongAShortFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{interval: time.Hour}
		w.serveSet("a", a.config(), hourly("x", 0))
		w.until("59m")
		a.isBroken.Store(true)
		w.until("1h0m8s")
		a.isBroken.Store(false)
		w.until("1h0m10s")
		w.expectStarts("x@01:00/a")
	})
}

func TestSlowCheckCostsAQueueAtMostATenthOfItsTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{takes: 500 * time.Millisecond}
		w.maxRuns = 2
		var jobs []Job
		for i := range 100 {
			jobs = append(jobs, hourly(fmt.Sprint("job", i), 1100*time.Millisecond))
		}
		w.until("59m")
		w.serveSet("a", a.config(), jobs...)
		w.until("1h1m")
		if len(w.starts) != len(jobs) {
			t.Errorf("only %d runs have started within a minute", len(w.starts))
		}
	})
}

func TestLongIntervalDoesNotProlongAShortFailureOfAllNodes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		shared := host{interval: 50 * time.Minute}
		w.serveSet("a", shared.config(), hourly("x", 0))
		w.serveSet("b", shared.config(), hourly("x", 0))
		w.until("59m")
		shared.isBroken.Store(true)
		w.until("1h0m12s")
		shared.isBroken.Store(false)
		w.until("1h0m18s")
		if len(w.starts) != 1 {
			t.Errorf("the starts are %v", w.starts)
		}
	})
}

func TestBriefFailureCostsAnOverlappingLineNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		job := scheduled("0,10,20 1 * * *", hourly("x", 25*time.Minute))
		job.Overlap = true
		w.serveSet("a", a.config(), job)
		w.serve("b", job)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h10m30s")
		a.isBroken.Store(false)
		w.until("1h21m")
		w.expectStarts("x@01:00/a x@01:10/a x@01:20/a")
	})
}

func TestShortFailureOfAllNodesStopsNoProgram(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		shared := host{interval: 7 * time.Minute}
		jobs := []Job{scheduled("@reboot", hourly("boot", 24*time.Hour)), hourly("x", 0)}
		w.serveSet("a", shared.config(), jobs...)
		w.serveSet("b", shared.config(), jobs...)
		w.until("59m59s")
		shared.isBroken.Store(true)
		w.until("1h0m12s")
		shared.isBroken.Store(false)
		if w.until("1h1m"); len(w.starts) != 2 || w.status("shop/boot").Counts != (cron.Counts{}) {
			t.Errorf("the starts are %v, and the program's counts %+v", w.starts, w.status("shop/boot").Counts)
		}
	})
}

func TestHungOverlappingRunCostsNoLineATick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		hung := scheduled("0,30 1 * * *", hourly("hung", 24*time.Hour))
		hung.Overlap = true
		other := scheduled("10-12 1 * * *", hourly("x", 0))
		w.serveSet("a", a.config(), hung, other)
		w.serve("b", hung, other)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h13m")
		w.expectStarts("hung@01:00/a x@01:10/b x@01:11/b x@01:12/b")

		w.until("1h31m")
		w.expectStarts("hung@01:00/a hung@01:30/b x@01:10/b x@01:11/b x@01:12/b")
		if s := w.status("shop/hung"); s.Counts != (cron.Counts{Interrupted: 1}) || s.Results[0].Duration != 30*time.Minute+cron.DefaultDrain {
			t.Errorf("the line's status is %+v, want a run that has drained at its next tick", s)
		}
	})
}

func TestSlowCheckDoesNotProlongTheWaitForAnOverlappingRun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := host{takes: 4 * time.Second, interval: 5 * time.Minute}
		long := scheduled("0 1 * * *", hourly("long", time.Hour))
		long.Overlap = true
		other := scheduled("10 1 * * *", hourly("x", 0))
		w.serveSet("a", a.config(), long, other)
		w.until("1m")
		w.serve("b", long, other)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h10m49s") // a check may have begun just before the end of busyGrace
		w.expectStarts("long@01:00/a x@01:10/b")
	})
}

// The two lines may exclude each other with a lock of their host.
func TestShortFailureDuringARunKeepsTheCrontabOnOneHost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{scheduled("0 1 * * *", hourly("backup", time.Hour)), scheduled("10,11 1 * * *", hourly("prune", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h10m12s")
		a.isBroken.Store(false)
		w.until("1h12m")
		w.expectStarts("backup@01:00/a prune@01:10/a prune@01:11/a")
	})
}

func TestCheckThatFailsWhileAHostIsDeployedRestartsNoProgram(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a, b host
		jobs := []Job{scheduled("@reboot", hourly("daemon", 24*time.Hour)), scheduled("1-3 0 * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serveSet("b", b.config(), jobs...)
		for i, deployed := range []*host{&a, &b} {
			w.until(fmt.Sprintf("%dm59s", i))
			deployed.isBroken.Store(true)
			w.until(fmt.Sprintf("%dm12s", i+1))
			deployed.isBroken.Store(false)
		}
		w.until("4m")
		w.expectStarts("daemon@00:00/a x@00:01/a x@00:02/a x@00:03/a")
	})
}

func TestMoveAwayFromAProgramCostsALineOfEveryMinuteNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{scheduled("@reboot", hourly("daemon", 24*time.Hour)), scheduled("1-3 0 * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("59s")
		a.isBroken.Store(true)
		w.until("4m")
		w.expectStarts("daemon@00:00/a daemon@00:02/b x@00:01/b x@00:02/b x@00:03/b")
	})
}

// Package problems reports a hang from the skipped ticks.
func TestRunThatHangsAfterTheMoveRecordsSkippedTicks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		jobs := []Job{hourly("hangs", 24*time.Hour), scheduled("30 * * * *", hourly("x", 0))}
		w.serveSet("a", a.config(), jobs...)
		w.serve("b", jobs...)
		w.until("1h1m")
		a.isBroken.Store(true)
		w.until("4h1m")
		w.expectStarts("hangs@01:00/a x@00:30/a x@01:30/b x@02:30/b x@03:30/b")
		if s := w.status("shop/hangs"); s.Running == nil || s.Counts != (cron.Counts{Skipped: 3}) {
			t.Errorf("the line's status is %+v", s)
		}
	})
}

func TestOverlappingRunThatHoldsUpNoTickFinishesAfterAMove(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		long := scheduled("0,30 1 * * *", hourly("long", 20*time.Minute))
		long.Overlap = true
		other := scheduled("10 1 * * *", hourly("x", 0))
		w.serveSet("a", a.config(), long, other)
		w.serve("b", long, other)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h31m")
		w.expectStarts("long@01:00/a long@01:30/b x@01:10/b")
		if s := w.status("shop/long"); s.Counts != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the line's status is %+v", s)
		}
	})
}

func TestOverlappingLineGoesOnAfterALongFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var a host
		job := scheduled("0,10,20,30 1 * * *", hourly("x", time.Hour))
		job.Overlap = true
		w.serveSet("a", a.config(), job)
		w.serve("b", job)
		w.until("1h9m59s")
		a.isBroken.Store(true)
		w.until("1h11m")
		a.isBroken.Store(false)
		w.until("1h31m")
		w.expectStarts("x@01:00/a x@01:10/b x@01:20/b x@01:30/b")
	})
}
