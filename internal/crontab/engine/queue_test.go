package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
)

// night is a world in which lines note when their runs start. Its times are minutes and seconds.
type night struct {
	*world
	mu    sync.Mutex
	times []string
}

func inNight(t *testing.T, test func(t *testing.T, n *night)) {
	inWorld(t, func(t *testing.T, w *world) { test(t, &night{world: w}) })
}

// line returns a line that is due at a time such as "02:00".
func (n *night) line(id, at string, takes time.Duration) Job {
	job := hourly(id, takes)
	job.Schedule = fmt.Sprintf("%s %s * * * * *", at[3:], at[:2])
	work := job.Run
	job.Run = func(ctx context.Context) error {
		n.mu.Lock()
		n.times = append(n.times, time.Now().UTC().Format("04:05")+" "+id)
		n.mu.Unlock()
		return work(ctx)
	}
	return job
}

// downUntilFour deploys the lines, and has no replica run from then until 04:00.
func (n *night) downUntilFour(lines ...Job) {
	n.serve("first", lines...).stop()
	n.until("4m")
}

// expect lets time pass, and compares the starts so far. Those of one minute are sorted by id.
func (n *night) expect(until, want string) {
	n.t.Helper()
	n.until(until)
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(n.times)), ", "); got != want {
		n.t.Errorf("starts:\n got %s\nwant %s", got, want)
	}
}

func TestLateRunWaitsUntilTheEarlierOneHasEnded(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.line("report", "03:30", 0), n.line("purge", "03:00", 5*time.Second), n.line("backup", "02:00", 10*time.Second), n.line("dump", "02:00", time.Second)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4m20s", "04:00 backup, 04:00 dump, 04:10 purge, 04:15 report")
	})
}

func TestLateRunWaitsNoLongerThanTheScheduleAndOneOnTimeNotAtAll(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.line("purge", "02:30", 0), n.line("quick", "02:10", 0), n.line("backup", "02:00", time.Minute), n.line("mail", "04:05", 0)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4m40s", "04:00 backup, 04:05 mail, 04:10 quick, 04:30 purge")
	})
}

func TestLateRunsKeepTheirOrderIfTheLeasesSurviveAnOutage(t *testing.T) {
	for name, c := range map[string]struct{ ttl, rideOut time.Duration }{
		"long TTL": {ttl: 10 * time.Minute},
		"ride-out": {ttl: 15 * time.Second, rideOut: 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				n.ttl, n.rideOut = c.ttl, c.rideOut
				n.serve("a", n.line("report", "03:30", 0), n.line("purge", "03:00", 5*time.Second), n.line("backup", "02:00", 20*time.Second))
				n.until("1m50s")
				resume := n.server.Hang()
				n.until("4m")
				resume()

				n.until("4m2s")
				if run := n.status("shop/backup").Running; run == nil || run.Started.Sub(n.begin) < 4*time.Minute {
					t.Errorf("the first line is running %+v", run)
				}
				if s := n.status("shop/purge"); !s.Queued || s.Running != nil {
					t.Errorf("the waiting line has %+v", s)
				}
				n.expect("4m40s", "04:00 backup, 04:20 purge, 04:25 report")
				if got := n.status("shop/purge").Counts; got != (cron.Counts{Succeeded: 1}) {
					t.Errorf("the line that has waited has %+v", got)
				}
			})
		})
	}
}

func TestNextTickReplacesARunThatWaits(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		frequent := n.line("often", "00:00", 0)
		frequent.Schedule = "5,35 * * * * * *"
		lines := []Job{frequent, n.line("backup", "02:00", time.Minute)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4m5s", "04:00 backup, 04:05 often")
		if s := n.status("shop/often"); s.Queued || s.Counts != (cron.Counts{Missed: 8, Succeeded: 1}) {
			t.Fatalf("the line has %+v", s)
		}
		// The other seven ticks were missed in the downtime.
		if got := n.status("shop/often").Results[1].Error; got != "the newest was queued behind other runs" {
			t.Errorf("the cause of the missed ticks is %q", got)
		}
	})
}

func TestTicksOfADowntimeAreNotBlamedOnTheQueue(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		frequent := n.line("often", "00:00", 0)
		frequent.Schedule = "30 * * * * * *"
		lines := []Job{frequent, n.line("backup", "02:00", 10*time.Second)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.until("4m5s")
		if s := n.status("shop/often"); !s.Queued || len(s.Results) > 0 { // a missed tick as its last result would be an error
			t.Errorf("while it waits to catch up, the line has %+v", s)
		}

		n.expect("4m20s", "04:00 backup, 04:10 often")
		if s := n.status("shop/often"); s.Counts != (cron.Counts{Missed: 3, Succeeded: 1}) || s.Results[1].Error != "" {
			t.Errorf("the line has %+v", s)
		}
	})
}

func TestWaitingRunOutlastsAHandOverAndAnEdit(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		backup, purge := n.line("backup", "02:00", 40*time.Second), n.line("purge", "03:00", 0)
		backup.Drain = time.Minute
		n.downUntilFour(backup, purge)
		a := n.serve("a", backup, purge)
		n.until("4m5s")
		if s := n.status("shop/purge"); !s.Queued {
			t.Errorf("the waiting line has %+v", s)
		}

		b := n.serve("b", backup, n.line("edited", "03:00", 0))
		a.stop()
		n.until("4m10s")
		b.reload(backup, withID("renamed", n.line("edited", "03:00", 0)))
		n.expect("4m50s", "04:00 backup, 04:40 edited")
	})
}

func TestLateRunWaitsForTheRerunOfAnEarlierOne(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		backup, purge := n.line("backup", "02:00", 20*time.Second), n.line("purge", "03:00", 0)
		backup.Rerun = true
		n.ttl = 15 * time.Second
		a := n.serve("a", backup, purge)
		n.until("2m5s")
		a.cutOff()
		n.until("3m35s") // b then waits 15 s for the lease, and 10 s for a report on the run
		n.serve("b", backup, purge)
		n.expect("4m40s", "02:00 backup, 04:00 backup, 04:20 purge")
	})
}

// A job may get its lease before the crontab has inspected the cluster. Here the job then says nothing,
// so the later run waits for as long as the queue's announcementTimeout.
func TestRunOfADeadHolderIsNotTakenForOneThatDrains(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		backup, purge := n.line("backup", "02:00", 20*time.Second), n.line("purge", "03:00", 0)
		n.ttl = 15 * time.Second
		a := n.serve("a", backup, purge)
		n.until("2m5s")
		a.cutOff()
		_, err := n.operator.Acquire(t.Context(), "shop/backup", highlander.AcquireOptions{})
		must(t, err)

		n.until("4m")
		n.serve("b", backup, purge)
		n.expect("4m40s", "02:00 backup, 04:15 purge")
	})
}

func TestLateRunIsNotBlocked(t *testing.T) {
	for name, c := range map[string]struct {
		change func(n *night, backup *Job) // while no replica runs
		then   func(n *night, a *replica, purge Job)
		want   string
	}{
		"failing": {want: "04:00 backup, 04:01 purge", change: func(_ *night, backup *Job) {
			run := backup.Run
			backup.Retries, backup.RetryDelay = 1, time.Minute
			backup.Run = func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return errors.Join(run(ctx), ctx.Err())
			}
		}},
		"too late": {want: "04:00 purge", change: func(_ *night, backup *Job) { backup.MaxLate = time.Minute }},
		"without its lease": {want: "04:15 purge", change: func(n *night, _ *Job) {
			_, err := n.operator.Acquire(n.t.Context(), "shop/backup", highlander.AcquireOptions{})
			must(n.t, err)
		}},
		"removed": {want: "04:00 backup, 04:01 purge", then: func(_ *night, a *replica, purge Job) { a.reload(purge) }},
	} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				backup, purge := n.line("backup", "02:00", time.Minute), n.line("purge", "03:00", 0)
				n.downUntilFour(backup, purge)
				if c.change != nil {
					c.change(n, &backup)
				}
				a := n.serve("a", backup, purge)
				if c.then != nil {
					c.then(n, a, purge)
				}
				n.expect("4m30s", c.want)
			})
		})
	}
}

func TestPausedLineHoldsUpNoLateRun(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.line("backup", "02:00", time.Minute), n.line("purge", "03:00", 0)}
		a := n.serve("a", lines...)
		must(t, n.client.Pause(t.Context(), "shop/backup"))
		a.stop()
		n.until("4m")
		n.serve("b", lines...)
		n.expect("4m2s", "04:00 purge")
	})
}

func TestPauseRecordsARunThatWaitsAsMissed(t *testing.T) {
	for name, id := range map[string]string{"crontab": "shop", "line": "shop/purge"} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				lines := []Job{n.line("backup", "02:00", 20*time.Second), n.line("purge", "03:00", 0)}
				n.downUntilFour(lines...)
				n.serve("a", lines...)
				must(t, n.client.Pause(t.Context(), id))
				n.until("4m30s")
				must(t, n.client.Resume(t.Context(), id))
				n.expect("5m", "04:00 backup")
				if s := n.status("shop/purge"); s.Queued || s.Counts != (cron.Counts{Missed: 1}) {
					t.Errorf("the line has %+v", s)
				}
			})
		})
	}
}

func TestLateRunsOfAnUnnamedSetStartAtOnce(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.line("backup", "02:00", time.Minute), n.line("purge", "03:00", 0)}
		n.serveSet("a", Config{}, lines...).stop()
		n.until("4m")
		n.serveSet("b", Config{}, lines...)
		n.expect("4m2s", "04:00 backup, 04:00 purge")
	})
}
