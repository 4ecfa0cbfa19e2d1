package jobset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/store"
)

var (
	old    = hourly("old", 0)
	edited = hourly("edited", 0)
	same   = hourly("same", 0)

	preferred = []highlander.Option{highlander.WithPriority(1), highlander.WithPreempt(time.Second)}
)

func TestOneVersionIsActiveDuringARolloutAndARollback(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old, same)
		b := w.serve("b", edited, same)
		w.until("1h30m")
		a.stop()
		w.serve("c", old, same)
		w.until("2h30m")
		w.expectIDs("shop shop/edited shop/same")

		b.stop()
		w.until("3h30m")
		w.expectStarts("edited@02:00/b old@01:00/a old@03:00/c same@01:00/a same@02:00/b same@03:00/c")
		w.expectIDs("shop shop/old shop/same")
		if got := w.status("shop/same").Counts; got != (cron.Counts{Succeeded: 3}) {
			t.Errorf("the unchanged line has %+v", got)
		}
	})
}

func TestEditedLineTakesTheTickThatPassedWithoutAHolder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		added := hourly("added", 0)
		added.Schedule = "5 3 * * *"
		a := w.serve("a", old, same)
		w.until("1h30m")
		a.stop()
		w.until("3h10m")
		w.serve("b", edited, same, added)
		w.until("3h20m")
		w.expectStarts("edited@03:00/b old@01:00/a same@01:00/a same@03:00/b")
	})
}

func TestEditedLineTakesTheTickThatAnotherLineHasSkipped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 70*time.Minute)
		slow.Drain = time.Hour
		a := w.serve("a", old, slow)
		w.until("1h30m")
		a.stop()
		w.until("2h20m")
		w.serve("b", edited)
		w.expectStarts("edited@02:00/b old@01:00/a slow@01:00/a")
	})
}

func TestEditedLineTakesTheTickAfterADeath(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ttl = store.DefaultTTL
		a := w.serve("a", old, same)
		w.serve("b", edited, same)
		w.until("1h59m55s")
		a.cutOff()
		w.until("2h10m")
		w.expectStarts("edited@02:00/b old@01:00/a same@01:00/a same@02:00/b")
	})
}

func TestLineThatReturnsDoesNotCatchUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old, same)
		w.until("1h30m")
		a.reload(same)
		w.until("2h30m")
		w.expectIDs("shop shop/same")
		a.stop()

		w.until("3h30m")
		w.serve("b", old, same)
		w.until("4h10m")
		w.expectStarts("old@01:00/a old@04:00/b same@01:00/a same@02:00/a same@03:00/b same@04:00/b")
	})
}

func TestLineThatReturnsIsNotRerun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 50*time.Minute)
		slow.Rerun = true
		a := w.serve("a", slow)
		b := w.serve("b")
		w.until("1h10m")
		a.stop()
		w.until("1h20m")
		b.reload(slow)
		w.until("1h50m")
		w.expectStarts("slow@01:00/a")
	})
}

func TestDrainingRunHoldsUpNoOtherLine(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 90*time.Minute)
		slow.Drain = 2 * time.Hour
		a := w.serve("a", slow, old, same)
		w.serve("b", slow, edited, same)
		w.until("1h30m")
		a.stop()
		w.until("3h10m")
		w.expectStarts("edited@02:00/b edited@03:00/b old@01:00/a same@01:00/a same@02:00/b same@03:00/b slow@01:00/a slow@03:00/b")
		if got := w.status("shop/slow").Counts; got != (cron.Counts{Succeeded: 1, Skipped: 1}) {
			t.Errorf("the slow line has %+v", got)
		}
	})
}

func TestRollbackWhileTheOldLineDrainsRepeatsNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 80*time.Minute)
		slow.Drain, slow.Overlap = 2*time.Hour, true // it leaves its ticks to the next holder
		a := w.serve("a", slow)
		b := w.serve("b", edited)
		w.until("1h30m")
		a.stop()
		w.until("2h5m")
		b.stop()
		c := w.serve("c", slow)
		w.until("2h10m")
		c.stop() // before it has had the line's lease
		w.serve("d", slow)
		w.until("3h10m")
		w.expectStarts("edited@02:00/b slow@01:00/a slow@03:00/d")
	})
}

func TestReloadInterruptsNoRun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		removed, changed := hourly("removed", 90*time.Minute), hourly("changed", 100*time.Minute)
		a := w.serve("a", removed, changed)
		w.until("1h10m")
		changed.Overlap = true
		a.reload(changed)
		w.until("2h20m")
		if status := w.status("shop/removed"); status.Running == nil || status.Counts != (cron.Counts{}) {
			t.Errorf("the removed line has %+v", status)
		}

		w.until("2h50m")
		w.expectStarts("changed@01:00/a changed@02:00/a removed@01:00/a")
		w.expectIDs("shop shop/changed")
		if got := w.status("shop/changed").Counts; got != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the changed line has %+v", got)
		}
	})
}

func TestReloadBackWhileTheOldLineRunsRepeatsNoTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 80*time.Minute)
		a := w.serve("a", slow)
		w.until("1h30m")
		a.reload(edited)
		w.until("2h10m")
		a.reload(slow)
		w.until("3h10m")
		w.expectStarts("edited@02:00/a slow@01:00/a slow@03:00/a")
	})
}

func TestReloadChangesTheScheduleAndTheDrain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		job := hourly("job", 10*time.Minute)
		a := w.serve("a", job)
		w.serve("b")
		w.until("30m")
		job.Schedule, job.Drain = "45 * * * *", time.Hour
		a.reload(job)
		w.until("46m")
		a.stop()
		w.until("54m")
		w.expectStarts("job@00:45/a")
		if status := w.status("shop/job"); status.Running == nil {
			t.Errorf("the run has ended: %+v", status)
		}
	})
}

func TestLineKeepsItsHistoryAndPauseUnderAnotherID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old, same)
		w.until("1h30m")
		must(t, w.client.Pause(t.Context(), "shop/old"))
		must(t, w.client.Pause(t.Context(), "shop/same"))
		a.reload(withID("renamed", old), same, edited)

		w.until("2h30m")
		w.expectStarts("edited@02:00/a old@01:00/a same@01:00/a")
		if status := w.status("shop/renamed"); !status.Paused || status.Counts.Succeeded != 1 || len(status.Results) != 1 {
			t.Errorf("the renamed line has %+v", status)
		}
	})
}

func TestOnlyTheJobsOfTheCrontabAreRetired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		inner := w.serveSet("inner", Config{Name: "shop/eu"}, old)
		plain := w.serveSet("plain", Config{}, hourly("shop/mailer", 0))
		other := w.serveSet("other", Config{Name: "blog"}, same)
		inner.stop()
		plain.stop()
		w.until("10m")
		w.serve("a", same)

		w.until("1h10m")
		other.stop()
		w.expectIDs("blog blog/same shop shop/eu shop/eu/old shop/mailer shop/same")
		w.expectStarts("same@01:00/a same@01:00/other")
	})
}

func TestPlacementWaitsForTheRunsOfAllLines(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 30*time.Minute)
		w.serve("a", slow, same)
		w.until("1h1m")
		w.serveSet("b", Config{Name: "shop", Options: preferred}, slow, same)
		w.until("2h10m")
		w.expectStarts("same@01:00/a same@02:00/b slow@01:00/a slow@02:00/b")
		if got := w.status("shop/slow").Counts; got != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the slow line has %+v", got)
		}
	})
}

func TestTickThatWasSavedAsTheLeaseEndedRunsLate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ttl = store.DefaultTTL
		a := w.serve("a", same)
		w.serve("b", same)
		w.until("59m59s")
		heal := a.client.CutReceive() // the save arrives, but not its answer
		w.until("1h0m20s")
		heal()
		w.until("1h10m")
		w.expectStarts("same@01:00/b")
	})
}

func TestRunSurvivesTheOutageThatItsLeaseDoes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ttl = store.DefaultTTL
		slow := hourly("slow", 10*time.Minute)
		slow.Shutdown = time.Second
		w.serve("a", slow)
		w.until("1h1m")
		resume := w.server.Hang()
		w.until("1h1m8s")
		resume()
		w.until("1h20m")
		if got := w.status("shop/slow").Counts; got != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the line has %+v", got)
		}
	})
}

func TestNameWithAForeignCheckpointRunsNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		job := w.serveSet("job", Config{}, hourly("shop", 0))
		job.stop()
		w.serve("a", same)
		w.until("1h10m")
		w.expectStarts("")
		if status := w.status("shop"); status.Schedule != "@hourly" {
			t.Errorf("the job with that id has %+v", status)
		}
	})
}

func TestUnnamedSetFollowsAReload(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var monitored int
		a := w.serveSet("a", Config{OnChange: func(s []*highlander.Singleton, _ []*cron.Scheduler) { monitored = len(s) }}, old)
		w.until("1h30m")
		a.reload(edited, same)
		w.until("2h10m")
		w.expectStarts("edited@02:00/a old@01:00/a same@02:00/a")
		w.expectIDs("edited old same")
		if monitored != 2 {
			t.Errorf("%d singletons are monitored", monitored)
		}
	})
}

func TestServeEndsWithTheErrorOfAJob(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, name := range []string{"", "shop"} {
			s := New(w.operator, Config{Name: name, Logger: quiet})
			s.Update([]Job{same, hourly("a\nb", 0)})
			if err := s.Serve(t.Context()); !errors.Is(err, highlander.ErrInvalidID) {
				t.Errorf("with the name %q: %v", name, err)
			}
		}
	})
}

func TestLargestCrontabFitsItsCheckpoint(t *testing.T) {
	r := roster{}
	for i := range MaxNamedJobs {
		r.add(fmt.Sprint("job-", i))
	}
	must(t, highlander.ValidateCheckpoint(r.encode()))
}

// The checkpoint of a name must stay readable.
func TestStoredRosterIsRead(t *testing.T) {
	r, err := decodeRoster([]byte("crontab 1\n\xba\x78\x16\xbf"))
	must(t, err)
	if !r.has("abc") || r.has("abd") {
		t.Errorf("roster %v", r)
	}
}

func TestEditedLineBeginsAfterTheLastTickThatWasStarted(t *testing.T) {
	noon := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	behind := noon.Add(-50 * time.Millisecond)
	minutely := func(last time.Time, running *cron.Result) []removedJob {
		return []removedJob{{status: cron.Status{Last: last, Next: last.Add(time.Minute), Running: running}}}
	}

	for name, test := range map[string]struct {
		removed []removedJob
		want    time.Time
	}{
		"the clock is behind":     {minutely(noon, nil), noon},
		"a clock was far ahead":   {minutely(noon.Add(time.Hour), nil), behind},
		"the tick was skipped":    {minutely(noon, &cron.Result{Tick: noon.Add(-time.Minute), Attempts: 1}), behind},
		"the tick was given back": {minutely(noon, &cron.Result{Tick: noon}), behind},
	} {
		if got := joinOf(edited, nil, test.removed, behind).After; !got.Equal(test.want) {
			t.Errorf("%s: it begins after %v, want %v", name, got, test.want)
		}
	}
}

// Which line has become which is only a guess, and a tick must not start twice.
func TestTickThatOnlyAnotherRemovedLineHasStartedIsMissed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		behind := hourly("behind", 0)
		a := w.serve("a", old, behind)
		a.stop()
		w.until("10m")
		_, err := w.operator.Acquire(t.Context(), "shop/behind", highlander.AcquireOptions{}) // so it takes no tick
		must(t, err)
		b := w.serve("b", old, behind)

		w.until("1h10m")
		behind.ID, behind.Command = "edited", "./behind >> log"
		b.reload(behind)
		w.until("1h20m")
		w.expectStarts("old@01:00/b")
		if got := w.status("shop/edited").Counts; got != (cron.Counts{Missed: 1}) {
			t.Errorf("the edited line has %+v", got)
		}
	})
}

// withID returns a line under another id.
func withID(id string, job Job) Job {
	job.ID = id
	return job
}

func TestLineWithANewIDDoesNotOverlapItself(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 90*time.Minute)
		a := w.serve("a", slow)
		w.until("1h10m")
		a.reload(withID("named", slow))
		w.until("3h10m")
		w.expectStarts("named@03:00/a slow@01:00/a")
		w.expectIDs("shop shop/named")
		if got := w.status("shop/named").Counts; got != (cron.Counts{Succeeded: 1, Skipped: 1}) {
			t.Errorf("the line has %+v", got)
		}
	})
}

func TestRunThatARolloutInterruptsIsRerunUnderANewID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 20*time.Minute)
		slow.Rerun = true
		a := w.serve("a", slow)
		w.serve("b", withID("named", slow))
		w.until("1h10m")
		a.stop()
		w.until("1h50m")
		w.expectStarts("named@01:00/b slow@01:00/a")
		if results := w.status("shop/named").Results; len(results) != 1 || results[0].Attempts != 2 {
			t.Errorf("the line has %+v", results)
		}
	})
}

func TestLinesWithOneCommandKeepTheirOwnPauses(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		backup := func(id string, env ...string) Job {
			job := withID(id, old)
			job.Env = env
			return job
		}
		a := w.serve("a", backup("a1", "DB=a"), backup("b1", "DB=b"))
		w.until("10m")
		must(t, w.client.Pause(t.Context(), "shop/b1"))
		rescheduled := backup("b2", "PATH=/bin", "DB=b")
		rescheduled.Schedule = "30 * * * *"
		a.reload(rescheduled, backup("a2", "PATH=/bin", "DB=a"))
		w.until("1h40m")
		w.expectStarts("a2@01:00/a")
	})
}

func TestOnlyTheEditedLineCatchesUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		before, after, added := old, edited, hourly("added", 0)
		before.Command, after.Command, added.Command = "php artisan mail", "php artisan mail >> log 2>&1", "php artisan purge"
		a := w.serve("a", before)
		w.until("30m")
		a.stop()
		w.until("1h10m")
		w.serve("b", added, after)
		w.expectStarts("edited@01:00/b")
	})
}

// daemons returns a maker of @reboot lines, of which only one may run at a time.
func daemons(t *testing.T) func(id string) Job {
	var running atomic.Int32
	return func(id string) Job {
		return Job{Command: "./" + id, Job: cron.Job{ID: id, Schedule: "@reboot", Run: func(ctx context.Context) error {
			defer running.Add(-1)
			if running.Add(1) > 1 {
				t.Error("two daemons run")
			}
			<-ctx.Done()
			return nil
		}}}
	}
}

func TestEditedDaemonReplacesTheOldOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)
		a := w.serve("a", daemon("old"))
		w.until("10m")
		a.reload(daemon("edited"))
		w.until("10m5s")
		a.reload(daemon("edited"), same) // while the old one drains
		w.until("20m")
		a.reload()
		w.until("30m")
		w.expectStarts("edited@00:10/a old@00:00/a")
		w.expectIDs("shop")
	})
}

func TestJobThatComesBackBehindTheHolderIsRetired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old)
		a.reload()
		w.until("10m")
		w.expectIDs("shop")
		must(t, highlander.Run(t.Context(), w.operator, "shop/old", func(context.Context) error { return nil }, highlander.WithLogger(quiet)))
		w.until("11m")
		w.expectIDs("shop")
	})
}

func TestEditedDaemonWaitsAcrossAChangeOfHolder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)
		a := w.serve("a", daemon("old"))
		b := w.serve("b", daemon("edited"))
		a.stop()
		w.until("10s")
		b.stop()
		w.serve("c", daemon("edited"))
		w.until("1m")
		w.expectStarts("edited@00:00/c old@00:00/a")
		w.expectIDs("shop shop/edited")
	})
}

func TestRebootLineDoesNotRunAgainForANewID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		once := hourly("once", 0)
		once.Schedule = "@reboot"
		daemon := daemons(t)("daemon")
		var monitored []string
		a := w.serveSet("a", Config{Name: "shop", OnChange: func(_ []*highlander.Singleton, jobs []*cron.Scheduler) {
			monitored = []string{jobs[0].ID(), jobs[1].ID()}
		}}, once, daemon)
		w.until("10m")
		a.reload(withID("once2", once), withID("daemon2", daemon))
		w.until("20m")
		w.expectStarts("daemon@00:00/a once@00:00/a")
		w.expectIDs("shop shop/daemon shop/once2")
		if slices.Sort(monitored); !slices.Equal(monitored, []string{"shop/daemon", "shop/once2"}) {
			t.Errorf("the jobs %q are monitored", monitored)
		}
	})
}

func TestDaemonDoesNotKeepPlacementWaiting(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)("daemon")
		w.serve("a", daemon)
		w.until("10m")
		w.serveSet("b", Config{Name: "shop", Options: preferred}, daemon)
		w.until("20m")
		w.expectStarts("daemon@00:00/a daemon@00:10/b")
	})
}

func TestPauseOutlastsAHolderThatStopsDuringAChangeOfID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old)
		must(t, w.client.Pause(t.Context(), "shop/old"))
		lease, err := w.operator.Acquire(t.Context(), "shop/named", highlander.AcquireOptions{}) // so the line cannot join
		must(t, err)
		a.reload(withID("named", old))
		w.until("10m")
		a.stop()
		w.until("11m")
		must(t, lease.Release(t.Context()))

		w.serve("b", withID("named", old))
		w.until("1h10m")
		w.expectStarts("")
		w.expectIDs("shop shop/named")
	})
}

func TestForgottenJobDoesNotCatchUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", old, same).stop()
		w.until("1h10m")
		must(t, w.operator.Forget(t.Context(), "shop/old"))
		w.serve("b", old, same)
		w.expectStarts("same@01:00/b")
	})
}
