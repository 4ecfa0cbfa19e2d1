package cron_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

func ExampleWrap() {
	cluster := highlandertest.New().Node("a") // in production: postgres.Open, gossip.Join, ...
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	report := func(ctx context.Context) error {
		fmt.Println("a whole second:", cron.TickOf(ctx).Nanosecond() == 0)
		stop()
		return nil
	}
	job := cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "@every 1s", Run: report})
	if err := highlander.Supervise(highlander.OneForOne, job).Serve(ctx); err != nil {
		log.Print(err)
	}
	// Output: a whole second: true
}

func ExampleParse() {
	berlin, err := cron.LoadZone("Europe/Berlin")
	if err != nil {
		log.Fatal(err)
	}
	schedule, err := cron.Parse("30 2 * * *", berlin)
	if err != nil {
		log.Fatal(err)
	}

	tick := time.Date(2027, time.March, 27, 0, 0, 0, 0, berlin)
	for range 3 {
		tick = schedule.Next(tick)
		fmt.Println(tick.Format(time.RFC3339))
	}
	// Output:
	// 2027-03-27T02:30:00+01:00
	// 2027-03-28T03:00:00+02:00
	// 2027-03-29T02:30:00+02:00
}

// A month of a nightly job in virtual time, which begins on 1 January 2000. The holder crashes
// halfway through.
func TestAMonthOfReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		days := make(chan int, 100)
		job := cron.Job{ID: "report", Schedule: "30 2 * * *", Logger: slog.New(slog.DiscardHandler)}
		job.Run = func(ctx context.Context) error {
			days <- cron.TickOf(ctx).Day()
			return nil
		}
		for _, name := range []string{"a", "b"} {
			node := cluster.Node(name)
			go func() { _ = cron.Wrap(node, job).Serve(t.Context()) }()
			synctest.Wait()
		}

		time.Sleep(15 * 24 * time.Hour)
		a := cluster.Node("a")
		cluster.Crash("a")
		_ = a.Close() // ends the goroutines of the crashed node
		time.Sleep(16 * 24 * time.Hour)

		if len(days) != 31 {
			t.Fatalf("%d reports, want 31", len(days))
		}
		for want := 1; want <= 31; want++ {
			if day := <-days; day != want {
				t.Errorf("report %d is for day %d", want, day)
			}
		}
	})
}
