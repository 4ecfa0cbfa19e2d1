package cron

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
)

// slowAt returns a Run that takes d at the ticks of some hours, and no time at others.
func slowAt(d time.Duration, hours ...int) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, hour := range hours {
			if TickOf(ctx).Hour() == hour {
				return taking(d)(ctx)
			}
		}
		return nil
	}
}

func TestOverlapSkipsNoTickForASlowRun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Overlap: true, Run: slowAt(150*time.Minute, 1)})
		w.until("3h10m")
		if running := w.status().Running; running == nil || running.Tick.Hour() != 1 {
			w.t.Errorf("the run that is going is %+v", running)
		}
		w.until("4h10m")
		w.expect("a 01:00, a 02:00, a 03:00, a 04:00", "02:00 succeeded, 03:00 succeeded, 01:00 succeeded, 04:00 succeeded")
	})
}

func TestSuccessOfAnEarlierTickEndsNoSeriesOfFailures(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Overlap: true, Run: func(ctx context.Context) error {
			if hour := TickOf(ctx).Hour(); hour == 2 || hour == 3 {
				return errors.New("no disk")
			}
			return slowAt(150*time.Minute, 1)(ctx)
		}})
		expectInRow := func(at string, want int) {
			w.until(at)
			if failure := w.lastFailure(); failure.InRow != want {
				w.t.Errorf("at %s the failure is %+v, want %d in a row", at, failure, want)
			}
		}
		expectInRow("3h40m", 2)
		expectInRow("4h10m", 0)
	})
}

func TestOverlapIsBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve(strings.Repeat("n", 60), Job{Overlap: true, Run: taking(100 * time.Hour)})
		w.until("13h10m")
		if status := w.status(); len(status.Earlier) != maxOverlap-1 || status.Counts.Skipped != 3 || status.Due().Hour() != 11 {
			w.t.Errorf("%d earlier runs, %+v, due at %v", len(status.Earlier), status.Counts, status.Due())
		}
		if err := w.client.Trigger(w.t.Context(), "job"); !errors.Is(err, ErrRunning) {
			w.t.Errorf("trigger: %v", err)
		}
	})
}

func TestEachOverlappingRunOfADeadNodeIsRecorded(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Overlap: true, Run: slowAt(10*time.Hour, 1, 2)}
		w.serve("a", job)
		w.serve("b", job)
		w.until("3h30m")
		w.Crash("a")
		w.until("4h10m")
		w.expect("a 01:00, a 02:00, a 03:00, b 04:00", "03:00 succeeded, 01:00 interrupted, 02:00 interrupted, 04:00 succeeded")
	})
}

func TestEachOverlappingRunIsRerun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Overlap: true, Rerun: true, Run: taking(10 * time.Hour)})
		w.serve("b", Job{Overlap: true, Rerun: true, Run: func(ctx context.Context) error {
			return taking(time.Duration(TickOf(ctx).Hour()) * time.Minute)(ctx)
		}})
		w.until("3h30m")
		w.Crash("a")
		w.until("4h10m")
		if counts := w.status().Counts; counts != (Counts{Succeeded: 4}) || len(w.starts) != 7 {
			w.t.Errorf("%+v after the starts %q", counts, w.starts)
		}
	})
}

func TestOnlyTheLatestRunIsRetried(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Overlap: true, Retries: 1, Run: func(ctx context.Context) error {
			_ = slowAt(90*time.Minute, 1)(ctx)
			return errors.New("boom")
		}})
		w.until("2h50m")
		w.expect("a 01:00, a 02:00, a 02:00+10s", "02:00 failed, 01:00 failed")
	})
}

func TestDrainingHolderStartsNoOverlappingRun(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Overlap: true, Drain: time.Hour, Run: slowAt(70*time.Minute, 1)}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.until("1h50m")
		stop()
		w.until("2h30m")
		w.expect("a 01:00, b 02:00+10m0s", "01:00 succeeded, 02:00 succeeded")
	})
}

func TestIneligibleHolderDrainsItsEarlierRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Overlap: true, Drain: time.Hour, Run: slowAt(70*time.Minute, 1)}
		w.serve("a", job, highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error {
			if time.Now().UTC().Hour() == 2 {
				return errors.New("no disk")
			}
			return nil
		}}))
		w.serve("b", job)
		w.until("2h30m")
		w.expect("a 01:00, b 02:00+10m0s", "01:00 succeeded, 02:00 succeeded")
	})
}

func TestResultsOfOverlappingRunsSurviveAnOutage(t *testing.T) {
	onServer(t, func(w *serverWorld) {
		w.serveBoth(Job{Overlap: true, Rerun: true, Run: func(ctx context.Context) error {
			return taking(time.Until(w.begin.Add(25*time.Minute + time.Second)))(ctx)
		}})
		w.until("25m")
		resume := w.server.Hang()
		w.until("26m")
		resume()
		w.until("28m")
		if counts := w.status().Counts; counts != (Counts{Succeeded: 2}) || len(w.starts) != 2 {
			w.t.Errorf("%+v after the starts %q", counts, w.starts)
		}
	})
}
