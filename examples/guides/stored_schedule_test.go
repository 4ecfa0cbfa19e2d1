package guides

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

func serveStoredSchedule(ctx context.Context, cluster highlander.Cluster, load func(context.Context) (string, error), report func(context.Context) error) error {
	jobs, current := highlander.Supervise(highlander.OneForOne), ""
	follow := highlander.ServiceFunc(func(ctx context.Context) error {
		for {
			schedule, err := load(ctx) // from your database
			if err == nil {
				_, err = cron.Parse(schedule, time.UTC)
			}
			if err == nil && schedule != current {
				_ = jobs.Remove(ctx, "report") // at first, there is no such job
				err = jobs.Add(cron.Wrap(cluster, cron.Job{ID: "report", Schedule: schedule, Run: report}))
			}
			if err != nil {
				return err // logged and retried, and nothing changes meanwhile
			}
			current = schedule

			select {
			case <-time.After(5 * time.Second):
			case <-ctx.Done():
				return nil
			}
		}
	})
	return highlander.Supervise(highlander.OneForOne, jobs, highlander.Child{Service: follow, Backoff: 10 * time.Second}).Serve(ctx)
}

func TestEveryReplicaFollowsTheStoredSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stored atomic.Pointer[string] // nil while the database is down
		load := func(context.Context) (string, error) {
			if schedule := stored.Load(); schedule != nil {
				return *schedule, nil
			}
			return "", errors.New("connection refused")
		}
		nodes, ticks := highlandertest.New(), make(chan string, 100)
		report := func(ctx context.Context) error {
			ticks <- cron.TickOf(ctx).Format("15:04")
			return nil
		}
		stops := map[string]func(){}
		for _, name := range []string{"a", "b", "c"} {
			stops[name] = start(t, func(ctx context.Context) error { return serveStoredSchedule(ctx, nodes.Node(name), load, report) })
			time.Sleep(time.Second) // so that the replicas see each change at different times
		}
		expectInAnHour := func(schedule *string, want ...string) {
			t.Helper()
			stored.Store(schedule)
			time.Sleep(time.Hour)
			expect(t, ticks, want...)
		}

		expectInAnHour(nil)
		expectInAnHour(new("10 * * * *"), "01:10")
		expectInAnHour(new("20,40 * * * *"), "02:20", "02:40")
		expectInAnHour(nil, "03:20", "03:40")
		expectInAnHour(new("61 * * * *"), "04:20", "04:40")
		expectInAnHour(new("30 * * * *"), "05:30")

		// Whichever replica had the job, the last one has the new schedule too.
		stops["a"]()
		stops["b"]()
		expectInAnHour(stored.Load(), "06:30")
	})
}
