package cron

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"highlander"
)

// The run begins at 01:00, ignores its context until 03:30, and loses its lease at lostAt.
func TestRunOverrunsWhenAnotherNodeMayStartTheJob(t *testing.T) {
	const never = 0
	for name, test := range map[string]struct {
		job    Job
		paused bool
		lostAt string
		want   time.Duration // after midnight
	}{
		"at the next tick":        {job: Job{Schedule: "@hourly"}, lostAt: "1h10m", want: 2 * time.Hour},
		"after a skipped tick":    {job: Job{Schedule: "@hourly"}, lostAt: "2h10m", want: 3 * time.Hour},
		"although it is paused":   {job: Job{Schedule: "@hourly"}, paused: true, lostAt: "1h10m", want: 2 * time.Hour},
		"at once with Rerun":      {job: Job{Schedule: "0 1 * * *", Rerun: true}, lostAt: "1h10m", want: 70*time.Minute + 5*time.Second},
		"at once with @reboot":    {job: Job{Schedule: "@reboot"}, lostAt: "1h10m", want: 70*time.Minute + 5*time.Second},
		"not if it ends before":   {job: Job{Schedule: "0 1 * * *", Retries: 3}, lostAt: "1h10m", want: never},
		"not if runs may overlap": {job: Job{Schedule: "@hourly", Overlap: true}, lostAt: "1h10m", want: never},
		"not after the last tick": {job: Job{Schedule: "0 0 1 1 1 * 2000"}, lostAt: "1h10m", want: never},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				job := test.job
				job.ID, job.Logger = "job", slog.New(slog.DiscardHandler)
				job.Run = func(context.Context) error {
					time.Sleep(time.Until(w.begin.Add(210 * time.Minute)))
					return nil
				}
				overranAt := make(chan time.Duration, 1)
				w.start("a", func(ctx context.Context, node highlander.Cluster) {
					if err := Wrap(node, job).Serve(ctx); errors.Is(err, highlander.ErrOverrun) {
						overranAt <- time.Since(w.begin)
						if text := err.Error(); !strings.Contains(text, "its run for 2000-01-01T0") || !strings.HasSuffix(text, "Job.Shutdown") {
							w.t.Errorf("the error names no run or setting: %s", text)
						}
					}
				})
				w.until("1h5m")
				if test.paused {
					must(w.t, w.client.Pause(w.t.Context(), "job"))
				}
				w.until(test.lostAt)
				w.Expire("job")
				w.until("4h")

				got := time.Duration(never)
				if len(overranAt) > 0 {
					got = <-overranAt
				}
				if got != test.want {
					w.t.Errorf("Serve returns ErrOverrun at %v, want %v", got, test.want)
				}
			})
		})
	}
}

// The save of a result ignores its context, as it does while the process is short of CPU time.
func TestJobWithoutARunNeverOverruns(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{ID: "job", Schedule: "@hourly", Rerun: true, Run: taking(time.Minute), Logger: slog.New(slog.DiscardHandler)}
		w.start("a", func(ctx context.Context, node highlander.Cluster) {
			stalling := hookedSaves{node, func(save func() error) error {
				if time.Since(w.begin) == 61*time.Minute {
					time.Sleep(10 * time.Minute)
				}
				return save()
			}}
			// With that option, an overrun would end the test's process.
			if err := Wrap(stalling, job, highlander.WithExitOnOverrun()).Serve(ctx); errors.Is(err, highlander.ErrOverrun) {
				w.t.Error(err)
			}
		})
		w.until("1h5m")
		w.Expire("job")
		w.until("2h5m")
		w.expect("", "01:00 succeeded, 02:00 succeeded")
	})
}

// The liveness probe fails for an expired lease in the status, and would restart the service.
func TestRunThatHarmsNobodyShowsNoExpiredLease(t *testing.T) {
	inWorld(t, func(w *world) {
		run := func(context.Context) error {
			time.Sleep(90 * time.Minute)
			return nil
		}
		s := Wrap(w.Node("a"), Job{ID: "job", Schedule: "@hourly", Run: run, Logger: slog.New(slog.DiscardHandler)})
		w.start("a", func(ctx context.Context, _ highlander.Cluster) { _ = s.Serve(ctx) })
		w.until("1h10m")
		w.Expire("job")

		for _, step := range []struct {
			at      string
			expired bool
		}{{"1h59m", false}, {"2h1m", true}, {"2h31m", false}} {
			w.until(step.at)
			if expires := s.Singleton().Status().Expires; expires.IsZero() == step.expired {
				w.t.Errorf("at %s, the status has the expiry %v", step.at, expires)
			}
		}
	})
}
