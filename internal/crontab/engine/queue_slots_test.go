package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// atOne returns lines that are due at 01:00 and take ten seconds.
func (n *night) atOne(ids ...string) (lines []Job) {
	for _, id := range ids {
		lines = append(lines, n.line(id, "01:00", 10*time.Second))
	}
	return lines
}

// burst returns more lines than may start at once.
func (n *night) burst() (lines []Job) {
	for i := range 3 * maxStarting {
		lines = append(lines, n.atOne(fmt.Sprint("line", i))...)
	}
	return lines
}

// count returns how many lines have a status that meets a condition.
func (n *night) count(name string, lines []Job, condition func(cron.Status) bool) (count int) {
	for _, line := range lines {
		if condition(n.status(JobID(name, line.ID))) {
			count++
		}
	}
	return count
}

func hasRun(s cron.Status) bool { return s.Running != nil }

func TestBurstTakesOnlyTheTicksThatItCanStart(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.startTime = 2 * time.Second
		lines := n.burst()
		n.serve("a", lines...)
		for i, at := range []string{"1m1s", "1m3s", "1m5s"} {
			n.until(at)
			taken, queued := n.count("shop", lines, hasRun), n.count("shop", lines, func(s cron.Status) bool { return s.Queued })
			if taken != (i+1)*maxStarting || taken+queued != len(lines) {
				t.Errorf("at %s, %d lines have taken their tick, and %d are queued", at, taken, queued)
			}
		}
	})
}

func TestBurstSharesASlowCheckOfTheHost(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		onlyIf := highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error {
			time.Sleep(2 * time.Second)
			return nil
		}})
		lines := n.burst()
		n.serveSet("a", Config{Options: []highlander.Option{onlyIf}}, lines...)
		n.until("1m3s")
		if got := n.count("", lines, hasRun); got != len(lines) {
			t.Errorf("%d of %d lines run after the time of one check", got, len(lines))
		}
	})
}

func TestMaxRunsKeepsTheOrderOfTicksAndLines(t *testing.T) {
	for _, name := range []string{"shop", ""} {
		t.Run("name="+name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				n.maxRuns = 2
				lines := append([]Job{n.line("later", "01:05", 0)}, n.atOne("e", "d", "c", "b", "a")...)
				n.serveSet("a", Config{Name: name}, lines...)

				// The last run has come on time, and so does not leave a slot unused to keep its distance.
				n.expect("2m", "01:00 d, 01:00 e, 01:10 b, 01:10 c, 01:20 a, 01:20 later")
			})
		})
	}
}

func TestQueueOutlastsADeploy(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		lines := append(n.atOne("d", "c", "b", "a"), n.line("late", "01:15", time.Second), n.line("new", "01:25", 0))
		a := n.serve("a", lines...)
		n.serve("b", lines...)
		n.until("1m17s")
		a.stop()
		n.expect("2m", "01:00 d, 01:10 c, 01:17 b, 01:27 a, 01:37 late, 01:38 new")
	})
}

func TestQueuedTriggerOutlastsADeploy(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		lines := append(n.atOne("x"), n.line("manual", "30:00", 0))
		a := n.serve("a", lines...)
		n.serve("b", lines...)
		n.until("1m2s")
		must(t, n.client.Trigger(t.Context(), "shop/manual"))
		n.until("1m5s")
		a.stop()
		n.expect("2m", "01:00 x, 01:05 manual")
	})
}

func TestQueuedTickIsMissed(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*Job)
		staysQueued bool
	}{
		"at the next tick": {func(job *Job) { job.Schedule = "0,4 1 * * * * *" }, true},
		"after MaxLate":    {func(job *Job) { job.MaxLate = 4 * time.Second }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				n.maxRuns = 1
				lines := n.atOne("first", "second")
				c.change(&lines[1])
				n.serve("a", lines...)
				n.until("1m4.5s")
				if s := n.status("shop/second"); s.Queued != c.staysQueued || s.Counts != (cron.Counts{Missed: 1}) || !strings.Contains(s.Results[0].Error, "queued") {
					t.Errorf("the line has %+v", s)
				}
			})
		})
	}
}

func TestOverloadedCrontabServesItsLinesInTurn(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		lines := n.atOne("a", "b", "c", "d")
		for i := range lines {
			lines[i].Schedule = "*/7 1 * * * * *"
		}
		n.serve("a", lines...)
		n.expect("1m45s", "01:00 a, 01:10 b, 01:20 c, 01:30 d, 01:40 a")
	})
}

func TestTriggerWaitsForASlot(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		n.serve("a", n.atOne("a", "b", "c")...)
		must(t, n.client.Pause(t.Context(), "shop/c"))
		n.until("10s")
		for _, id := range []string{"shop/a", "shop/b", "shop/c"} {
			must(t, n.client.Trigger(t.Context(), id))
		}
		if s := n.status("shop/c"); !s.Queued {
			t.Errorf("the line has %+v", s)
		}
		if err := n.client.Trigger(t.Context(), "shop/c"); !errors.Is(err, cron.ErrRunning) {
			t.Errorf("a second trigger returns %v", err)
		}
		must(t, n.client.Stop(t.Context(), "shop/b"))
		n.expect("50s", "00:10 a, 00:20 c")
	})
}

func TestFurtherAttemptWaitsForASlot(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		lines := n.atOne("flaky", "b", "c")
		run := lines[0].Run
		lines[0].Retries, lines[0].RetryDelay = 1, time.Second
		lines[0].Run = func(ctx context.Context) error { return errors.Join(run(ctx), errors.New("failed")) }
		n.serve("a", lines...)
		n.expect("2m", "01:00 flaky, 01:10 b, 01:20 flaky, 01:30 c")
	})
}

func TestRerunsOfOverlappingRunsWaitForSlots(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		job := n.atOne("x")[0]
		job.Schedule, job.Overlap, job.Rerun, job.Drain = "0,1,2 1 * * * * *", true, true, -1
		a := n.serve("a", job)
		n.maxRuns = 1
		n.serve("b", job)
		n.until("1m5s")
		a.stop()
		n.expect("2m", "01:00 x, 01:01 x, 01:02 x, 01:05 x, 01:15 x, 01:25 x")
	})
}

func TestDaemonsTakeNoSlot(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		daemon, forks := n.line("daemon", "00:00", time.Hour), n.line("forks", "00:30", time.Hour)
		daemon.Schedule = "@reboot"
		run := forks.Run
		forks.Run = func(ctx context.Context) error {
			cronline.GoOnInBackground(ctx, nil)
			return run(ctx)
		}
		n.serve("a", append(n.atOne("x"), daemon, forks)...)
		n.expect("2m", "00:00 daemon, 00:30 forks, 01:00 x")
	})
}

func TestRunKeepsItsSlotUntilItEnds(t *testing.T) {
	for name, change := range map[string]func(*night, *replica, []Job){
		"its line is removed": func(_ *night, a *replica, lines []Job) { a.reload(lines[1]) },
		"the crontab leaves and returns": func(n *night, a *replica, lines []Job) {
			b := n.serve("b", lines...)
			must(n.t, a.singleton.Move(n.t.Context()))
			time.Sleep(time.Second)
			b.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				n.maxRuns = 1
				lines := append(n.atOne("x"), n.line("y", "01:07", 0))
				a := n.serve("a", lines...)
				n.until("1m1s")
				change(n, a, lines)
				n.expect("2m", "01:00 x, 01:10 y")
			})
		})
	}
}

func TestJobThatCannotStartGivesItsSlotBack(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		var once sync.Once
		onlyIf := highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) (err error) {
			if time.Since(n.begin) >= time.Minute {
				once.Do(func() { err = errors.New("no mount") })
			}
			return err
		}})
		n.serveSet("a", Config{Options: []highlander.Option{onlyIf}}, n.atOne("x")...)
		n.until("5m")
		n.expectStarts("x@00:01/a")
	})
}

func TestQueuedRunIsReplacedOnlyByATickAndCanBeStopped(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		n.serve("a", n.atOne("x")[0], n.line("y", "01:05", 0))
		n.until("1m2s")
		must(t, n.client.Trigger(t.Context(), "shop/y"))
		n.until("1m7s")
		if err := n.client.Trigger(t.Context(), "shop/y"); !errors.Is(err, cron.ErrRunning) {
			t.Errorf("a trigger beside the queued tick returns %v", err)
		}
		if s := n.status("shop/y"); !s.Queued || s.Running != nil || s.Counts != (cron.Counts{Missed: 1, Triggered: 1}) {
			t.Errorf("the line has %+v", s)
		}

		must(t, n.client.Stop(t.Context(), "shop/y"))
		n.expect("2m", "01:00 x")
		if s := n.status("shop/y"); s.Queued || s.Counts.Missed != 2 {
			t.Errorf("after the stop, the line has %+v", s)
		}
	})
}

// The job is saving a skipped tick when its lease ends, and so it stops before its run has ended.
func TestLostLeaseGivesTheSlotBack(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns, n.ttl = 1, 15*time.Second
		x := n.line("x", "01:00", time.Hour)
		x.Schedule, x.MaxLate = "0,3 1 * * * * *", time.Second
		a := n.serve("a", x, n.line("y", "03:00", 0))
		n.until("1m2s")
		heal := a.cutOff()
		n.until("2m")
		heal()
		n.expect("4m", "01:00 x, 03:00 y")
	})
}

func TestQueueWaitsForTheCheckAfterAFailure(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		n.maxRuns = 1
		checkMount := func(context.Context) error {
			time.Sleep(time.Second)
			if time.Since(n.begin).Truncate(time.Minute) == time.Minute {
				return errors.New("no mount")
			}
			return nil
		}
		lines := n.atOne("x", "y")
		lines[0].Run, lines[1].Run = checkMount, checkMount
		onlyIf := highlander.WithEligibility(highlander.Eligibility{Check: checkMount})
		n.serveSet("a", Config{Name: "shop", Options: []highlander.Option{onlyIf}}, lines...)
		n.until("5m")
		if got := n.status("shop/y").Counts; got != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the queued line has %+v", got)
		}
	})
}

// A late tick has to wait for the runs of earlier ticks. The rerun of its job must not.
func TestLateTickDoesNotHoldUpAQueuedRerun(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := n.burst()[:maxStarting+1]
		for i := range lines {
			lines[i].Schedule, lines[i].Rerun, lines[i].Drain = "0 1,2 * * * * *", true, -1
		}
		a := n.serve("a", lines...)
		n.until("1m5s")
		a.stop()
		n.until("3m")
		n.startTime = 2 * time.Second
		n.serve("b", lines...)
		n.until("3m3s")
		if got := n.count("shop", lines, func(s cron.Status) bool { return hasRun(s) && s.Running.Attempts == 2 }); got != len(lines) {
			t.Errorf("%d of %d reruns have begun", got, len(lines))
		}
	})
}
