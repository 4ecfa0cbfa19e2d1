package cron

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"highlander"
)

func TestStopEndsTheRunsForGood(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Overlap: true, Rerun: true, Retries: 3, Run: slowAt(10*time.Hour, 1, 2)})
		w.until("2h30m")
		must(w.t, w.client.Stop(w.t.Context(), "job"))
		if err := w.client.Stop(w.t.Context(), "job"); !errors.Is(err, ErrNotRunning) {
			w.t.Errorf("second stop: %v", err)
		}

		w.until("3h10m")
		status := w.status()
		if status.Counts != (Counts{Succeeded: 1, Interrupted: 2}) || len(w.starts) != 3 || status.Results[1].Error != "stopped by an operator" {
			w.t.Errorf("%+v after the starts %q", status, w.starts)
		}
	})
}

func TestCauseOfARunMatchesTheErrorOfItsContext(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Timeout: 30 * time.Minute, Run: func(ctx context.Context) error {
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) || os.IsTimeout(cause) != os.IsTimeout(ctx.Err()) {
				w.t.Errorf("the cause %q does not stand for %q", cause, ctx.Err())
			}
			return nil
		}})
		w.until("2h10m")
		must(w.t, w.client.Stop(w.t.Context(), "job"))
		w.until("3h10m")
		stop()
		w.until("3h20m")
		w.expect("a 01:00, a 02:00, a 03:00", "01:00 "+string(TimedOut)+", 02:00 interrupted, 03:00 interrupted")
	})
}

func TestStopEndsRetries(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Retries: 3, RetryDelay: 20 * time.Minute, Run: failing})
		w.until("1h10m")
		must(w.t, w.client.Stop(w.t.Context(), "job"))
		w.until("1h59m")
		w.expect("a 01:00", "01:00 failed")
	})
}

func TestStopEndsARunThatIsDraining(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Drain: 10 * time.Hour, Rerun: true, Run: slowAt(10*time.Hour, 1)}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.until("1h10m")
		stop()
		must(w.t, w.client.Stop(w.t.Context(), "job"))
		w.until("2h10m")
		w.expect("a 01:00, b 02:00", "01:00 interrupted, 02:00 succeeded")
	})
}

// A stop is stored and reported only as this text.
func TestStopIsDecodedFromItsText(t *testing.T) {
	for cause, want := range map[string]bool{"stopped by an operator": true, "lease lost": false} {
		s, err := decodeState([]byte(`{"cron":1,"last":"2027-03-01T00:00:00Z","run":{"t":1,"a":1,"o":"interrupted","e":"` + cause + `"}}`))
		must(t, err)
		r, _ := parseReport("cron report KEY 1 true interrupted 5  0 " + cause)
		if stored := s.Run.end().byOperator; stored != want || r.end.byOperator != want {
			t.Errorf("%q: stopped by an operator is %t in the state and %t in the report", cause, stored, r.end.byOperator)
		}
	}
}

func TestRunThatOutlastsTheDrainNamesTheSetting(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Drain: time.Minute, Run: taking(time.Hour)}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.until("1h10m")
		stop()
		w.until("2h10m")
		w.Expire("job")
		w.until("2h20m")

		results := w.status().Results
		if got := results[1].Error; got != "highlander: shutdown; the run outlasted Job.Drain of 1m0s" {
			w.t.Errorf("after a shutdown: %q", got)
		}
		if got := results[0].Error; got != highlander.ErrLeaseLost.Error() {
			w.t.Errorf("after a lost lease: %q", got)
		}
	})
}
