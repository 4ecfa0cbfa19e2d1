package engine

import (
	"context"
	"errors"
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
		edited := edited
		edited.Overlap = true // it does not wait for the old line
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

// heldUpStore delays the writes to one record while its gate is shut.
type heldUpStore struct {
	store.Store
	key  string
	shut atomic.Bool
}

func (s *heldUpStore) Swap(ctx context.Context, records ...store.Record) error {
	if s.shut.Load() && slices.ContainsFunc(records, func(r store.Record) bool { return r.Key == s.key }) {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Swap(ctx, records...)
}

// If the holder died in between, a rollback would find the old line among the joined jobs and repeat the tick.
func TestEditedLineTakesNoTickUntilTheOldOneHasLeftTheJoinedJobs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ttl = store.DefaultTTL
		nameStore := &heldUpStore{key: "checkpoint/shop"}
		w.wrap = func(s store.Store) store.Store { nameStore.Store = s; return nameStore }
		a := w.serve("a", old)

		w.until("59m59s")
		nameStore.shut.Store(true)
		a.reload(edited)
		w.until("1h0m1s")
		w.expectStarts("")

		nameStore.shut.Store(false)
		w.until("1h1m")
		w.expectStarts("edited@01:00/a")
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
		edited := edited
		edited.Overlap = true // it does not wait for the old line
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

func TestJobsOfACrontabThatIsMovedAreNotSaidToHaveStopped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", same)
		w.serve("b", same)
		must(t, w.operator.Move(t.Context(), "shop", ""))
		w.until("1m")

		report, err := w.operator.Inspect(t.Context())
		must(t, err)
		if job := report.IDs[1]; len(job.History) != 1 || job.History[0].Reason != highlander.ReasonMoved {
			t.Errorf("the history of %s is %+v", job.ID, job.History)
		}
	})
}
