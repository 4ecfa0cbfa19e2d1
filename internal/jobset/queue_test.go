package jobset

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

// night is a world in which daily lines note when their runs start.
type night struct {
	*world
	mu    sync.Mutex
	times []string
}

func inNight(t *testing.T, test func(t *testing.T, n *night)) {
	inWorld(t, func(t *testing.T, w *world) { test(t, &night{world: w}) })
}

// daily returns a line that is due at a time such as "02:00".
func (n *night) daily(id, at string, takes time.Duration) Job {
	job := hourly(id, takes)
	job.Schedule = fmt.Sprintf("%s %s * * *", at[3:], at[:2])
	work := job.Run
	job.Run = func(ctx context.Context) error {
		n.mu.Lock()
		n.times = append(n.times, time.Now().UTC().Format("15:04")+" "+id)
		n.mu.Unlock()
		return work(ctx)
	}
	return job
}

// downUntilFour deploys the lines, and has no replica run from then until 04:00.
func (n *night) downUntilFour(lines ...Job) {
	n.serve("first", lines...).stop()
	n.until("4h")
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
		lines := []Job{n.daily("report", "03:30", 0), n.daily("purge", "03:00", 5*time.Minute), n.daily("backup", "02:00", 10*time.Minute), n.daily("dump", "02:00", time.Minute)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4h20m", "04:00 backup, 04:00 dump, 04:10 purge, 04:15 report")
	})
}

func TestLateRunWaitsNoLongerThanTheScheduleAndOneOnTimeNotAtAll(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.daily("purge", "02:30", 0), n.daily("quick", "02:10", 0), n.daily("backup", "02:00", time.Hour), n.daily("mail", "04:05", 0)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4h40m", "04:00 backup, 04:05 mail, 04:10 quick, 04:30 purge")
	})
}

func TestNextTickReplacesARunThatWaits(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		often := n.daily("often", "00:00", 0)
		often.Schedule = "5,35 * * * *"
		lines := []Job{often, n.daily("backup", "02:00", time.Hour)}
		n.downUntilFour(lines...)
		n.serve("a", lines...)
		n.expect("4h5m", "04:00 backup, 04:05 often")
		if s := n.status("shop/often"); s.Queued || s.Counts != (cron.Counts{Missed: 8, Succeeded: 1}) {
			t.Errorf("the line has %+v", s)
		}
	})
}

func TestWaitingRunOutlastsAHandOverAndAnEdit(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		backup, purge := n.daily("backup", "02:00", 20*time.Minute), n.daily("purge", "03:00", 0)
		backup.Drain = time.Hour
		n.downUntilFour(backup, purge)
		a := n.serve("a", backup, purge)
		n.until("4h5m")
		if s := n.status("shop/purge"); !s.Queued {
			t.Errorf("the waiting line has %+v", s)
		}

		b := n.serve("b", backup, n.daily("edited", "03:00", 0))
		a.stop()
		n.until("4h10m")
		b.reload(backup, withID("renamed", n.daily("edited", "03:00", 0)))
		n.expect("4h30m", "04:00 backup, 04:20 edited")
	})
}

func TestLateRunWaitsForTheRerunOfAnEarlierOne(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		backup, purge := n.daily("backup", "02:00", 20*time.Minute), n.daily("purge", "03:00", 0)
		backup.Rerun = true
		a := n.serve("a", backup, purge)
		n.until("2h5m")
		a.cutOff()
		n.until("3h50m") // the lease of a lasts for ten minutes more
		n.serve("b", backup, purge)
		n.expect("4h40m", "02:00 backup, 04:00 backup, 04:20 purge")
	})
}

func TestLateRunIsNotBlocked(t *testing.T) {
	for name, c := range map[string]struct {
		change func(n *night, backup *Job) // while no replica runs
		then   func(n *night, a *replica, purge Job)
		want   string
	}{
		"failing": {want: "04:00 backup, 04:00 purge", change: func(_ *night, backup *Job) {
			run := backup.Run
			backup.Retries, backup.RetryDelay = 1, time.Hour
			backup.Run = func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return errors.Join(run(ctx), ctx.Err())
			}
		}},
		"too late": {want: "04:00 purge", change: func(_ *night, backup *Job) { backup.MaxLate = time.Hour }},
		"without its lease": {want: "04:00 purge", change: func(n *night, _ *Job) {
			_, err := n.operator.Acquire(n.t.Context(), "shop/backup", highlander.AcquireOptions{})
			must(n.t, err)
		}},
		"removed": {want: "04:00 backup, 04:00 purge", then: func(_ *night, a *replica, purge Job) { a.reload(purge) }},
	} {
		t.Run(name, func(t *testing.T) {
			inNight(t, func(t *testing.T, n *night) {
				backup, purge := n.daily("backup", "02:00", time.Hour), n.daily("purge", "03:00", 0)
				n.downUntilFour(backup, purge)
				if c.change != nil {
					c.change(n, &backup)
				}
				a := n.serve("a", backup, purge)
				if c.then != nil {
					c.then(n, a, purge)
				}
				n.expect("4h1m", c.want)
			})
		})
	}
}

func TestPausedLineHoldsUpNoLateRun(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.daily("backup", "02:00", time.Hour), n.daily("purge", "03:00", 0)}
		a := n.serve("a", lines...)
		must(t, n.client.Pause(t.Context(), "shop/backup"))
		a.stop()
		n.until("4h")
		n.serve("b", lines...)
		n.expect("4h0m2s", "04:00 purge")
	})
}

func TestLateRunsOfAnUnnamedSetStartAtOnce(t *testing.T) {
	inNight(t, func(t *testing.T, n *night) {
		lines := []Job{n.daily("backup", "02:00", time.Hour), n.daily("purge", "03:00", 0)}
		n.serveSet("a", Config{}, lines...).stop()
		n.until("4h")
		n.serveSet("b", Config{}, lines...)
		n.expect("4h0m2s", "04:00 backup, 04:00 purge")
	})
}
