package cron

import (
	"context"
	"testing"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// inBackground returns a Run that succeeds at once, and leaves work behind that takes d.
func inBackground(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		cronline.GoOnInBackground(ctx, nil)
		return taking(d)(ctx)
	}
}

// expectBackground compares the background of the results, from the oldest on.
func (w *world) expectBackground(want ...Background) {
	w.t.Helper()
	results := w.status().Results
	if len(results) != len(want) {
		w.t.Fatalf("results %+v, want %d", results, len(want))
	}
	for i, background := range want {
		if got := results[len(want)-1-i]; got.Background != background {
			w.t.Errorf("the background of %+v is not %q", got, background)
		}
	}
}

func TestBackgroundWorkDoesNotBlockTheNextTick(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: inBackground(90 * time.Minute)})
		w.until("2h40m")
		w.expect("a 01:00, a 02:00", "01:00 succeeded, 02:00 succeeded")
		w.expectBackground(BackgroundEnded, BackgroundRunning)
	})
}

func TestBackgroundWorkIsDrainedUnderTheLease(t *testing.T) {
	for drain, want := range map[time.Duration]Background{10 * time.Minute: BackgroundStopped, time.Hour: BackgroundEnded} {
		t.Run(drain.String(), func(t *testing.T) {
			inWorld(t, func(w *world) {
				job := Job{Drain: drain, Run: inBackground(30 * time.Minute)}
				stop := w.serve("a", job)
				w.serve("b", job)
				w.until("1h10m")
				stop()

				w.until("1h19m")
				if holder, err := w.Node("observer").Lookup(w.t.Context(), "job"); err != nil || holder.Node != "a#1" {
					w.t.Errorf("during the drain the holder is %+v, %v", holder, err)
				}
				w.until("1h40m")
				w.expectBackground(want)
			})
		})
	}
}

func TestBackgroundWorkThatIsStoppedIsRecorded(t *testing.T) {
	for name, event := range map[string]func(*world){
		"crash":    func(w *world) { w.Crash("a") },
		"stop":     func(w *world) { must(w.t, w.client.Stop(w.t.Context(), "job")) },
		"time-out": func(w *world) { w.until("1h21m") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				job := Job{Timeout: 20 * time.Minute, Run: inBackground(time.Hour)}
				w.serve("a", job)
				w.serve("b", job)
				w.until("1h10m")
				event(w)
				w.until("1h15m")
				w.expectBackground(BackgroundStopped)
			})
		})
	}
}

func TestPlacementWaitsForBackgroundWork(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Run: inBackground(30 * time.Minute)}
		w.serve("a", job)
		w.until("1h1m")
		w.serve("b", job, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		w.until("2h10m")
		w.expect("a 01:00, b 02:00", "01:00 succeeded, 02:00 succeeded")
		w.expectBackground(BackgroundEnded, BackgroundRunning)
	})
}
