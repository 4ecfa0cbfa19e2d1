package engine

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/store"
)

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

func failingHourly(id string) Job {
	job := hourly(id, 0)
	job.Run = func(context.Context) error { return errors.New("disk full") }
	return job
}

func TestRetiredLineReturnsWithItsPauseAndWithoutItsFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		backup := failingHourly("backup")
		a := w.serve("a", backup)
		w.until("1h10m")
		must(t, w.client.Pause(t.Context(), "shop/backup"))
		a.reload()
		w.until("2h10m")
		w.expectIDs("shop")

		a.reload(backup)
		w.until("2h20m")
		if status := w.status("shop/backup"); status.IsFailing() || !status.Paused {
			t.Errorf("the line has %+v", status)
		}
	})
}

func TestLineKeepsItsFailureWhenItReturnsToAnEarlierID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		backup := failingHourly("backup")
		a := w.serve("a", backup)
		a.reload(withID("renamed", backup))
		w.until("1h10m")
		w.expectIDs("shop shop/renamed")

		a.reload(backup)
		w.until("1h20m")
		if status := w.status("shop/backup"); !status.IsFailing() {
			t.Errorf("the line has %+v", status)
		}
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

func TestLineKeepsItsHistoryAndPauseUnderAnotherID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old, same)
		w.until("1h30m")
		must(t, w.client.Pause(t.Context(), "shop/old"))
		must(t, w.client.Pause(t.Context(), "shop/same"))
		a.reload(withID("renamed", old), same, edited) // the old line has only one successor

		w.until("2h30m")
		w.expectStarts("edited@02:00/a old@01:00/a same@01:00/a")
		if status := w.status("shop/renamed"); !status.Paused || status.Counts.Succeeded != 1 || len(status.Results) != 1 {
			t.Errorf("the renamed line has %+v", status)
		}
	})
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
		if got := joinOf(edited.inSet(""), nil, test.removed, behind).After; !got.Equal(test.want) {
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
		behind.ID, behind.Text = "edited", "./behind >> log"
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
		before.Text, after.Text, added.Text = "php artisan mail", "php artisan mail >> log 2>&1", "php artisan purge"
		a := w.serve("a", before)
		w.until("30m")
		a.stop()
		w.until("1h10m")
		w.serve("b", added, after)
		w.expectStarts("edited@01:00/b")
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

// The replica that gets the crontab has started after the tick.
func TestJobCatchesUpAfterTheServerHasLostItsRecord(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", same).stop()
		w.until("1h1m")
		w.server.Edit(func(values map[string]string) {
			maps.DeleteFunc(values, func(key, _ string) bool { return strings.HasPrefix(key, "id/shop-") })
		})
		w.serve("b", same)
		w.until("1h30m")
		w.expectStarts("same@01:00/b")
	})
}

func TestLineThatStillHasItsFormerIDStaysPausedWhenItIsEdited(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := hourly("slow", 10*time.Hour)
		a := w.serve("a", slow)
		w.until("1h10m")
		named := withID("named", slow)
		a.reload(named)
		must(t, w.client.Pause(t.Context(), "shop/slow"))

		named.Text += " --fixed"
		w.serve("b", named)
		a.stop()
		w.until("3h10m")
		w.expectStarts("slow@01:00/a")
		w.expectIDs("shop shop/named")
	})
}

func TestLineLosesNoTickToAHolderThatStopsDuringAChangeOfID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old)
		lease, err := w.operator.Acquire(t.Context(), "shop/named", highlander.AcquireOptions{}) // so the line cannot join
		must(t, err)
		w.until("59m59s")
		a.reload(withID("named", old))
		w.until("1h0m1s")
		a.stop()
		w.until("1h0m2s")
		must(t, lease.Release(t.Context()))

		w.serve("b", withID("named", old))
		w.expectStarts("named@01:00/b")
	})
}
