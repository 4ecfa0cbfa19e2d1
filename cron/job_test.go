package cron

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// world is a cluster in virtual time, which begins at midnight.
type world struct {
	*highlandertest.Cluster
	t      *testing.T
	client *Client
	open   func(name string) highlander.Cluster
	begin  time.Time

	mu     sync.Mutex
	starts []string
	alarms []string // their errors
}

func inWorld(t *testing.T, test func(w *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{Cluster: highlandertest.New(), t: t, begin: time.Now()}
		w.open = w.Node
		w.client = NewClient(w.Node("operator"))
		test(w)
	})
}

// serve serves a job on a node; hourly, unless it has a schedule. stop shuts the node down without waiting.
func (w *world) serve(name string, job Job, opts ...highlander.Option) (stop func()) {
	job.ID = "job"
	job.Logger = slog.New(slog.DiscardHandler)
	if job.Schedule == "" && job.Custom == nil {
		job.Schedule = "@hourly"
	}
	run := job.Run
	job.Run = func(ctx context.Context) error {
		w.noteStart(ctx, name)
		if run == nil {
			return nil
		}
		return run(ctx)
	}
	return w.start(name, func(ctx context.Context, node highlander.Cluster) { _ = Wrap(node, job, opts...).Serve(ctx) })
}

func (w *world) start(name string, serve func(context.Context, highlander.Cluster)) (stop func()) {
	ctx, stop := context.WithCancel(hooks.WithAlarm(w.t.Context(), w.noteAlarm))
	node := w.open(name)
	var serving sync.WaitGroup
	serving.Go(func() { serve(ctx, node) })
	w.t.Cleanup(serving.Wait)
	synctest.Wait()
	return stop
}

// noteStart notes "NODE TICK", and the delay if there is one.
func (w *world) noteStart(ctx context.Context, name string) {
	if lease, _ := highlander.FromContext(ctx); lease.Token() == 0 {
		w.t.Error("the run has no token")
	}
	note := name + " " + TickOf(ctx).Format("15:04")
	if late := time.Since(TickOf(ctx)); late > 0 {
		note += "+" + late.String()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starts = append(w.starts, note)
}

// until lets time pass up to a duration after midnight.
func (w *world) until(text string) {
	d, err := time.ParseDuration(text)
	must(w.t, err)
	synctest.Sleep(time.Until(w.begin.Add(d)))
}

func (w *world) status() Status {
	w.t.Helper()
	status, err := w.client.Status(w.t.Context(), "job")
	must(w.t, err)
	return status
}

// expect compares the starts so far, and the results from the oldest on.
func (w *world) expect(starts, results string) {
	w.t.Helper()
	synctest.Wait()
	var got []string
	for _, r := range w.status().Results {
		text := r.Tick.Format("15:04 ") + string(r.Outcome)
		if r.Ticks > 1 {
			text += fmt.Sprintf(" x%d", r.Ticks)
		}
		got = append([]string{text}, got...)
	}
	if got := strings.Join(got, ", "); got != results {
		w.t.Errorf("results:\n got %s\nwant %s", got, results)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.starts, ", "); got != starts {
		w.t.Errorf("starts:\n got %s\nwant %s", got, starts)
	}
}

// store saves a checkpoint under the job's id.
func (w *world) store(data string) {
	must(w.t, highlander.Run(w.t.Context(), w.Node("operator"), "job", func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		return lease.Save(ctx, []byte(data))
	}, highlander.WithLogger(slog.New(slog.DiscardHandler))))
}

// taking returns a Run that takes d, or returns nil when it is told to stop.
func taking(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return nil
	}
}

func failing(context.Context) error { return errors.New("boom") }

func TestEachTickStartsOnOneNode(t *testing.T) {
	inWorld(t, func(w *world) {
		w.until("5h30m") // a first deploy does not catch up
		stop := w.serve("a", Job{Run: taking(time.Second)})
		w.serve("b", Job{})
		w.until("6h1m")
		stop()
		w.until("7h")
		w.expect("a 06:00, b 07:00", "06:00 succeeded, 07:00 succeeded")

		status := w.status()
		if r := status.Results[1]; r.Node != "a#1" || r.Duration != time.Second || !status.Next.Equal(w.begin.Add(8*time.Hour)) {
			w.t.Errorf("status %+v", status)
		}
	})
}

func TestAfterAnOutageTheLatestTickRunsLate(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{})()
		w.until("3h10m")
		w.serve("b", Job{MaxLate: 10 * time.Minute})()
		w.expect("b 03:00+10m0s", "01:00 missed x2, 03:00 succeeded")

		w.until("5h11m")
		w.serve("c", Job{MaxLate: 10 * time.Minute})
		w.until("6h")
		w.expect("b 03:00+10m0s, c 06:00", "01:00 missed x2, 03:00 succeeded, 04:00 missed x2, 06:00 succeeded")
		if got := w.status().Counts; got != (Counts{Succeeded: 2, Missed: 4}) {
			w.t.Errorf("counts %+v", got)
		}
	})
}

func TestChangedScheduleDoesNotCatchUp(t *testing.T) {
	every := func(d time.Duration) Schedule {
		return scheduleFunc(func(after time.Time) time.Time { return after.Truncate(d).Add(d) })
	}
	for name, jobs := range map[string][2]Job{
		"text":   {{Schedule: "0 1 * * *"}, {Schedule: "*/30 * * * *"}},
		"custom": {{Custom: every(time.Hour)}, {Custom: every(30 * time.Minute)}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.serve("a", jobs[0])()
				w.until("1h40m")
				w.serve("b", jobs[1])
				w.until("2h")
				w.expect("b 02:00", "01:00 missed, 02:00 succeeded")
			})
		})
	}
}

func TestCustomScheduleCannotRepeatATick(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Custom: scheduleFunc(func(time.Time) time.Time { return w.begin.Add(time.Hour) })})
		w.until("3h")
		w.expect("a 01:00", "01:00 succeeded")
	})
}

func TestTicksAreSkippedWhileARunIsGoing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: taking(150 * time.Minute)})
		w.until("3h10m")
		if due := w.status().Due(); !due.Equal(w.begin.Add(2 * time.Hour)) {
			w.t.Errorf("due since %v, want the first skipped tick", due)
		}
		w.until("4h")
		w.expect("a 01:00, a 04:00", "02:00 skipped x2, 01:00 succeeded")
	})
}

func TestTimeoutStopsARun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: taking(150 * time.Minute), Timeout: time.Minute})
		w.until("2h")
		w.expect("a 01:00, a 02:00", "01:00 timed-out")
	})
}

func TestDeployLetsARunDrain(t *testing.T) {
	for _, c := range []struct {
		takes, drain, ran time.Duration
		outcome           string
	}{
		{takes: 19 * time.Second, ran: 19 * time.Second, outcome: "succeeded"},
		{takes: time.Minute, ran: DefaultDrain, outcome: "interrupted"},
		{takes: time.Minute, drain: 2 * time.Minute, ran: time.Minute, outcome: "succeeded"},
		{takes: time.Minute, drain: -1, ran: 0, outcome: "interrupted"},
	} {
		t.Run(fmt.Sprint(c.takes, c.drain), func(t *testing.T) {
			inWorld(t, func(w *world) {
				stop := w.serve("a", Job{Run: taking(c.takes), Drain: c.drain})
				w.serve("b", Job{})
				w.until("1h")
				stop()
				w.until("2h")
				w.expect("a 01:00, b 02:00", "01:00 "+c.outcome+", 02:00 succeeded")
				if got := w.status().Results[1].Duration; got != c.ran {
					w.t.Errorf("it ran for %v, want %v", got, c.ran)
				}
			})
		})
	}
}

func TestLostLeaseStopsARunAtOnce(t *testing.T) {
	for _, draining := range []bool{false, true} {
		t.Run(fmt.Sprint("draining=", draining), func(t *testing.T) {
			inWorld(t, func(w *world) {
				stop := w.serve("a", Job{Run: taking(time.Minute)})
				w.serve("b", Job{})
				w.until("1h")
				if draining {
					stop()
				}
				w.until("1h1s")
				w.Expire("job")
				w.until("1h5m")
				w.expect("a 01:00", "01:00 interrupted")
				if got := w.status().Results[0].Duration; got != time.Second {
					w.t.Errorf("it ran for %v", got)
				}
			})
		})
	}
}

func TestRunOfADeadNodeIsInterruptedOrRunAgain(t *testing.T) {
	for rerun, want := range map[bool][2]string{
		false: {"a 01:00", "01:00 interrupted"},
		true:  {"a 01:00, b 01:00+1s", "01:00 succeeded"},
	} {
		t.Run(fmt.Sprint("rerun=", rerun), func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.serve("a", Job{Run: taking(time.Minute), Rerun: rerun})
				w.serve("b", Job{Rerun: rerun})
				w.until("1h1s")
				w.Crash("a")
				w.expect(want[0], want[1])
			})
		})
	}
}

func TestRerunsAreLimited(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: func(context.Context) error { return ErrInterrupted }, Rerun: true})
		w.until("1h30m")
		w.expect("a 01:00, a 01:00, a 01:00, a 01:00", "01:00 interrupted")
	})
}

func TestOnlyCrashesAndLostLeasesUseUpReruns(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Schedule: "0 1 * * *", Run: taking(10 * time.Hour), Rerun: true}
		stop := w.serve("a", job)
		w.until("1h")
		for _, name := range []string{"b", "c", "d", "e", "f"} { // deploys
			synctest.Sleep(time.Minute)
			stop()
			stop = w.serve(name, job)
		}
		w.serve("g", job)
		for range 4 {
			synctest.Sleep(time.Minute)
			must(w.t, w.Node("operator").Move(w.t.Context(), "job", ""))
		}
		for attempts := 10; attempts <= 13; attempts++ {
			synctest.Sleep(time.Minute)
			if run := w.status().Running; run == nil || run.Attempts != attempts {
				w.t.Fatalf("the run is %+v, want attempt %d", run, attempts)
			}
			w.Expire("job")
		}
		w.until("2h")
		if status := w.status(); status.Running != nil || status.Counts != (Counts{Interrupted: 1}) {
			w.t.Errorf("after four lost leases: %+v", status)
		}
	})
}

func TestFailureIsRecordedAndTheNextTickRuns(t *testing.T) {
	for want, run := range map[string]func(context.Context) error{
		"boom":        failing,
		"panic: boom": func(context.Context) error { panic("boom") },
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.serve("a", Job{Run: run})
				w.until("2h")
				w.expect("a 01:00, a 02:00", "01:00 failed, 02:00 failed")
				if last, _ := w.status().LastRun(); last.Error != want {
					w.t.Errorf("error %q", last.Error)
				}
			})
		})
	}
}

func TestRetriesBackOffAndSurviveADeploy(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Run: failing, Retries: 3})
		w.serve("b", Job{Run: failing, Retries: 3})
		w.until("1h15s")
		stop()
		w.until("1h30m")
		w.expect("a 01:00, a 01:00+10s, b 01:00+30s, b 01:00+1m10s", "01:00 failed")
	})
}

func TestRerunUsesUpNoRetry(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Run: taking(time.Hour), Rerun: true, Retries: 1, Drain: -1})
		w.serve("b", Job{Run: failing, Rerun: true, Retries: 1})
		w.until("1h5s")
		stop()
		w.until("1h30m")
		w.expect("a 01:00, b 01:00+5s, b 01:00+15s", "01:00 failed")
	})
}

func TestRetriesAddNoReruns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: func(context.Context) error { return ErrInterrupted }, Rerun: true, Retries: 9})
		w.until("1h30m")
		w.expect("a 01:00, a 01:00, a 01:00, a 01:00", "01:00 interrupted")
	})
}

func TestNextTickEndsTheRetries(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: failing, Retries: 9, RetryDelay: 40 * time.Minute})
		w.until("2h")
		w.expect("a 01:00, a 01:00+40m0s, a 02:00", "01:00 failed")
	})
}

// hookedSaves is a cluster whose leases call hook with each Save.
type hookedSaves struct {
	highlander.Cluster
	hook func(save func() error) error
}

type hookedLease struct {
	highlander.Lease
	hook func(save func() error) error
}

func (c hookedSaves) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return hookedLease{lease, c.hook}, nil
}

func (l hookedLease) Save(ctx context.Context, data []byte) error {
	return l.hook(func() error { return l.Lease.Save(ctx, data) })
}

// Something happens while the tick of 01:00 is being saved.
func TestRunStartsOnlyAfterItsTickIsConfirmed(t *testing.T) {
	errUnknown := errors.New("no answer")
	for name, c := range map[string]struct {
		during          func(w *world, save func() error, stop func()) error
		starts, results string
	}{
		"the save is lost": {
			func(*world, func() error, func()) error { return errUnknown },
			"a 01:00", "01:00 succeeded",
		},
		"its answer is lost": {
			func(_ *world, save func() error, _ func()) error { return errors.Join(save(), errUnknown) },
			"a 01:00", "01:00 succeeded",
		},
		"the lease is lost": {
			func(w *world, save func() error, _ func()) error { defer w.Expire("job"); return save() },
			"a 01:00", "01:00 succeeded",
		},
		"a deploy begins": {
			func(_ *world, save func() error, stop func()) error { stop(); time.Sleep(time.Second); return save() },
			"a 01:00+1s", "01:00 succeeded",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				job := Job{ID: "job", Schedule: "@hourly", Logger: slog.New(slog.DiscardHandler)}
				job.Run = func(ctx context.Context) error { w.noteStart(ctx, "a"); return nil }
				w.start("a", func(ctx context.Context, node highlander.Cluster) {
					ctx, stop := context.WithCancel(ctx)
					defer stop()
					saves := 0
					_ = Wrap(hookedSaves{node, func(save func() error) error {
						if saves++; saves == 2 {
							return c.during(w, save, stop)
						}
						return save()
					}}, job).Serve(ctx)
				})
				w.until("1h30m")
				w.expect(c.starts, c.results)
			})
		})
	}
}

// serveWithSlowSaves serves an hourly job whose nth save takes as long as delay says.
func serveWithSlowSaves(w *world, delay func(n int) time.Duration) {
	job := Job{ID: "job", Schedule: "@hourly", Logger: slog.New(slog.DiscardHandler)}
	job.Run = func(ctx context.Context) error { w.noteStart(ctx, "a"); return nil }
	w.start("a", func(ctx context.Context, node highlander.Cluster) {
		saves := 0
		_ = Wrap(hookedSaves{node, func(save func() error) error {
			saves++
			retry.Sleep(ctx, delay(saves))
			return save()
		}}, job).Serve(ctx)
	})
}

func TestLatestTickRunsAfterASaveThatHung(t *testing.T) {
	inWorld(t, func(w *world) {
		delays := map[int]time.Duration{2: 130 * time.Minute, 3: time.Second}
		serveWithSlowSaves(w, func(n int) time.Duration { return delays[n] })
		w.until("3h30m")
		w.expect("a 03:00+10m1s", "01:00 missed x2, 03:00 succeeded")
		if last, _ := w.status().LastRun(); last.Started.Sub(last.Tick) != 10*time.Minute+time.Second {
			w.t.Errorf("the record says that it has started at %v", last.Started)
		}
	})
}

func TestJobRunsWhenEverySaveOutlastsATick(t *testing.T) {
	inWorld(t, func(w *world) {
		serveWithSlowSaves(w, func(int) time.Duration { return 61 * time.Minute })
		w.until("24h")
		if counts := w.status().Counts; counts.Succeeded == 0 {
			w.t.Errorf("counts %+v", counts)
		}
	})
}

func TestPauseOutlastsATakeOverAndResumeDoesNotCatchUp(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		w.serve("b", Job{})
		must(w.t, w.client.Pause(w.t.Context(), "job"))
		stop()
		w.until("2h30m")
		if status := w.status(); !status.Paused || !status.Next.IsZero() {
			w.t.Errorf("status %+v", status)
		}
		must(w.t, w.client.Resume(w.t.Context(), "job"))
		w.until("3h")
		w.expect("b 03:00", "03:00 succeeded")
		if got := w.status().Counts; got != (Counts{Succeeded: 1, Paused: 2}) {
			w.t.Errorf("counts %+v", got)
		}
	})
}

func TestDeniedRequestIsNotRepeated(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{})
		w.until("10m")
		sent := 0
		reader := Client{Inspect: w.client.Inspect, Send: func(context.Context, string, string) error {
			sent++
			return fmt.Errorf("table: %w", fs.ErrPermission)
		}}
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		if err := reader.Pause(ctx, "job"); !errors.Is(err, fs.ErrPermission) || sent != 1 {
			w.t.Errorf("got %v after %d messages, want the denial after one", err, sent)
		}
	})
}

func TestTriggerRunsOnceThoughItIsLostAndRepeated(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		w.serve("b", Job{})
		w.until("10m")
		var sent []string
		lossy := Client{Inspect: w.client.Inspect, Send: func(ctx context.Context, id, message string) error {
			if sent = append(sent, message); len(sent) == 1 {
				return nil
			}
			return errors.Join(w.client.Send(ctx, id, message), w.client.Send(ctx, id, message))
		}}
		must(w.t, lossy.Trigger(w.t.Context(), "job"))

		stop()
		w.until("20m")
		must(w.t, w.client.Send(w.t.Context(), "job", sent[0]))
		w.until("1h")
		w.expect("a 00:10, b 01:00", "00:10 succeeded, 01:00 succeeded")
		if got := w.status().Counts; got.Ticks() != 1 || got.Triggered != 1 {
			w.t.Errorf("counts %+v", got)
		}
	})
}

func TestRequestsThatHaveNoEffectFail(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Hour)
		defer cancel()
		stop := w.serve("a", Job{Run: taking(time.Minute)})
		w.until("1h")
		wantError := func(err, want error) {
			w.t.Helper()
			if !errors.Is(err, want) {
				w.t.Errorf("error %v, want %v", err, want)
			}
		}
		wantError(w.client.Trigger(ctx, "job"), ErrRunning)
		wantError(w.client.Reset(ctx, "job"), ErrNotAhead)
		wantError(w.client.Pause(ctx, "other"), highlander.ErrUnknownID)
		stop()
		w.until("1h59m")
		wantError(w.client.Pause(ctx, "job"), highlander.ErrNotHeld)
	})
}

func TestTickInTheFutureIsReportedAndCanBeReset(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store(storedState) // of 2027
		w.serve("a", Job{})
		w.until("1h30m")
		if !w.status().IsAhead(time.Now()) {
			w.t.Errorf("status %+v", w.status())
		}
		must(w.t, w.client.Reset(w.t.Context(), "job"))
		w.until("2h")
		w.expect("a 02:00", "01:00 missed x2, 03:00 failed, 02:00 succeeded")
	})
}

func TestUnreadableCheckpointIsLeftAlone(t *testing.T) {
	for data, canReset := range map[string]bool{`{"cursor":7}`: true, `{"cron":1,"last":7}`: true, `{"cron":2}`: false} {
		t.Run(data, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.store(data)
				w.serve("a", Job{})
				w.until("1h10m")
				if stored := w.idStatus().Checkpoint; string(stored) != data {
					w.t.Errorf("checkpoint %q", stored)
				}

				ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
				defer cancel()
				if err := w.client.Reset(ctx, "job"); (err == nil) != canReset {
					w.t.Fatalf("reset: %v", err)
				}
				if canReset {
					w.until("2h")
					w.expect("a 02:00", "02:00 succeeded")
				}
			})
		})
	}
}

func TestInvalidJobIsRefused(t *testing.T) {
	for want, job := range map[string]Job{
		"Job.ID":           {Schedule: "@daily", Run: failing},
		"Job.Run is nil":   {ID: "a", Schedule: "@daily"},
		`hour "24"`:        {ID: "a", Schedule: "0 24 * * *", Run: failing},
		"both set":         {ID: "a", Schedule: "@daily", Custom: interval{}, Run: failing},
		"Job.Timeout is -": {ID: "a", Schedule: "@daily", Run: failing, Timeout: -1},
	} {
		if err := Wrap(highlandertest.New().Node("a"), job).Serve(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q in it", err, want)
		}
	}
}

func TestRunHasACheckpointOfItsOwn(t *testing.T) {
	inWorld(t, func(w *world) {
		var loaded []int
		job := Job{Run: func(ctx context.Context) error {
			lease, _ := highlander.FromContext(ctx)
			cursor, err := lease.Load(ctx)
			must(w.t, err)
			loaded = append(loaded, len(cursor))
			must(w.t, lease.Save(ctx, make([]byte, highlander.MaxCheckpointLen-len(loaded)+1)))
			return taking(time.Minute)(ctx)
		}}
		w.serve("a", job)
		w.serve("b", job)
		w.until("1h1s")
		w.Crash("a")
		w.until("3h30m")
		w.expect("a 01:00, b 02:00, b 03:00", "01:00 interrupted, 02:00 succeeded, 03:00 succeeded")
		if len(loaded) != 3 || loaded[0] != 0 || loaded[1] != 2048 || loaded[2] != 2047 {
			w.t.Errorf("the runs have loaded %v bytes", loaded)
		}
	})
}
