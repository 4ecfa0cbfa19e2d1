package cron

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
)

// deafUntil returns a Run that ignores its context until d after midnight.
func (w *world) deafUntil(d time.Duration) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(time.Until(w.begin.Add(d)))
		return nil
	}
}

// stuckError returns the error with which the status shows the job as stuck, or "".
func (w *world) stuckError() string {
	report, err := w.Node("operator").Inspect(w.t.Context())
	must(w.t, err)
	if f := report.IDs[0].Failure; f != nil && f.Stuck {
		return f.Error
	}
	return ""
}

// The run begins at 01:00, is stopped at 01:10, and returns at 02:30.
func TestRunThatDoesNotReturnIsReportedAfterItsShutdown(t *testing.T) {
	const suffix = "; it has not returned within Job.Shutdown of 5s"
	for name, test := range map[string]struct {
		timeout time.Duration
		stop    func(w *world)
		outcome Outcome
		cause   string
	}{
		"its time-out": {10 * time.Minute, func(*world) {}, TimedOut, "stopped after 10m0s"},
		"an operator": {0, func(w *world) {
			go func() { _ = w.client.Stop(w.t.Context(), "job") }() // it may wait for the end of the run
		}, Interrupted, "stopped by an operator"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var log strings.Builder
				heard := make(chan string, 10)
				s := Wrap(w.Node("a"), Job{
					ID: "job", Schedule: "@hourly", Timeout: test.timeout, Run: w.deafUntil(150 * time.Minute),
					Logger:   slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})),
					OnResult: func(r Result) { heard <- fmt.Sprintf("%s %s %s", r.Tick.Format("15:04"), r.Outcome, r.Error) },
				})
				w.start("a", func(ctx context.Context, _ highlander.Cluster) { _ = s.Serve(ctx) })
				w.serve("b", Job{})
				w.until("1h10m")
				test.stop(w)

				for _, step := range []struct {
					at    string
					hangs bool
				}{{"1h10m4.9s", false}, {"1h10m5s", true}, {"2h29m", true}, {"2h30m", false}} {
					w.until(step.at)
					stuck, isHung := w.stuckError(), s.Singleton().Status().Hung
					if isHung != step.hangs || strings.Contains(stuck, test.cause+suffix) != step.hangs {
						w.t.Errorf("at %s, Hung is %t, and the status has %q", step.at, isHung, stuck)
					}
					if step.at == "1h10m5s" && (len(heard) != 1 || strings.Count(log.String(), "run does not return") != 1) {
						w.t.Errorf("OnResult has %d results, and the log is:\n%s", len(heard), log.String())
					}
				}

				w.until("3h1m")
				w.expect("", "02:00 skipped, 01:00 "+string(test.outcome)+", 03:00 succeeded")
				want := []string{fmt.Sprintf("01:00 %s %s", test.outcome, test.cause+suffix), "02:00 skipped ", "03:00 succeeded "}
				var got []string
				for len(heard) > 0 {
					got = append(got, <-heard)
				}
				if !slices.Equal(got, want) {
					w.t.Errorf("OnResult:\n got %q\nwant %q", got, want)
				}
			})
		})
	}
}

func TestRetryWaitsForARunThatHangs(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Timeout: time.Minute, Retries: 1, Run: w.deafUntil(90 * time.Minute)})
		w.until("1h59m")
		w.expect("a 01:00, a 01:00+30m10s", "01:00 succeeded")
	})
}

func TestRunThatOutlastsAShutdownHangsOnlyAfterItsTimeout(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Timeout: 30 * time.Minute, Run: w.deafUntil(2 * time.Hour)})
		w.until("1h10m")
		stop()
		w.until("1h30m4s")
		before := w.stuckError()
		synctest.Sleep(time.Second)
		if after := w.stuckError(); before != "" || after == "" {
			w.t.Errorf("the status has %q, and then %q", before, after)
		}
		w.until("2h1m")
	})
}
