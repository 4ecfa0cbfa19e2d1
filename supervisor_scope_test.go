package highlander_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

// These tests have a function of the program between a supervisor and what is above it.

func TestInvalidTreeIsAnOrdinaryFailureOfItsFunction(t *testing.T) {
	for _, underSingleton := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			node, start, ticks := highlandertest.New().Node("a"), time.Now(), 0
			fromTable := highlander.ServiceFunc(func(ctx context.Context) error {
				job := cron.Job{ID: "job", Schedule: "0 24 * * *", Run: func(context.Context) error { ticks++; return nil }}
				if time.Since(start) > 10*time.Minute {
					job.Schedule = "@hourly"
				}
				return oneForOne(cron.Wrap(node, job)).Serve(ctx)
			})

			app := oneForOne(backsOff(fromTable, time.Minute))
			if underSingleton {
				app = oneForOne(highlander.Wrap(node, highlander.ChildSpec{ID: "table", Service: fromTable}))
			}
			if mustLast(t, app, 90*time.Minute); ticks != 1 {
				t.Errorf("the corrected job has run %d times, want once", ticks)
			}
		})
	}
}

func TestWorkerRecoversAfterItsSupervisorHasGivenUp(t *testing.T) {
	check := highlander.HealthCheck{Check: func(context.Context) error { return nil }, Interval: time.Second}
	for _, opts := range [][]highlander.Option{nil, {highlander.WithHealthCheck(check)}} {
		synctest.Test(t, func(t *testing.T) {
			node, reader := highlandertest.New().Node("a"), failsDuring([2]time.Duration{0, time.Minute})
			replica(t, node, func(ctx context.Context) error {
				for oneForOne(oneForOne(reader)).Serve(ctx) != nil {
					time.Sleep(time.Second) // before it reconnects
				}
				return nil
			}, opts...)

			time.Sleep(time.Minute)
			if f := idStatus(t, node).Failure; f.InRow < 3 {
				t.Errorf("no crash loop during the outage: %+v", f)
			}
			time.Sleep(15 * time.Second)
			if status := idStatus(t, node); status.Failure.InRow != 0 || status.Failures != 0 {
				t.Errorf("the failures have not cleared: %+v", status.Failure)
			}
		})
	}
}

// detaches returns a child that serves tree in the background once, for a minute, and then behaves as rest.
func detaches(t *testing.T, tree *highlander.Supervisor, rest highlander.ServiceFunc) highlander.ServiceFunc {
	var once sync.Once
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	return func(ctx context.Context) error {
		once.Do(func() {
			serving.Go(func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
				defer cancel()
				if err := tree.Serve(ctx); err != nil {
					t.Error(err)
				}
			})
		})
		return rest(ctx)
	}
}

func TestDetachedSupervisorOutlivesItsStarter(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *highlander.Supervisor){
		"that fails": func(t *testing.T, tree *highlander.Supervisor) {
			mustLast(t, oneForOne(detaches(t, tree, failsAfter(time.Second, time.Hour))), 10*time.Second)
		},
		"whose sibling fails": func(t *testing.T, tree *highlander.Supervisor) {
			mustLast(t, highlander.Supervise(highlander.OneForAll, detaches(t, tree, untilStopped), failsAfter(time.Second, time.Hour)), 10*time.Second)
		},
		"that loses its lease": func(t *testing.T, tree *highlander.Supervisor) {
			r := serve(t, newTimeline(), highlander.ChildSpec{Service: detaches(t, tree, untilStopped)})
			r.cluster.grant(t).lose(highlander.ErrLeaseLost, time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				pair := oneForOne(stopsIn(tl, "first", 0), stopsIn(tl, "second", time.Second))
				start(t, oneForOne(highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "pair", Service: pair})))
				time.Sleep(2 * time.Minute)
				tl.mustHave(t, "1m0s second told: shutdown", "1m1s first told: shutdown")
			})
		})
	}
}

func TestLostLeaseHurriesATreeBehindADerivedContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := serve(t, tl, highlander.ChildSpec{Service: highlander.ServiceFunc(func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx) // as an errgroup does
			defer cancel()
			return oneForOne(stopsIn(tl, "first", 0), stopsIn(tl, "second", 3*time.Second)).Serve(ctx)
		})}, unobserved)

		r.cluster.grant(t).lose(highlander.ErrLeaseLost, 5*time.Second)
		time.Sleep(time.Minute)
		tl.mustHave(t, "0s second told: lease lost", "0s first told: lease lost", "3s release called")
	})
}
