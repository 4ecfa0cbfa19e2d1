package highlander_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// eventCounts counts the events of a singleton by kind.
type eventCounts [highlander.EventEligible + 1]atomic.Int64

func (c *eventCounts) option() highlander.Option {
	return highlander.WithObserver(func(e highlander.Event) { c[e.Kind].Add(1) })
}

func failuresOf(t *testing.T, c highlander.Cluster) int {
	t.Helper()
	synctest.Wait()
	report, err := c.(highlander.Inspector).Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return report.IDs[0].Failures
}

func TestCleanExitsAreNoFailuresInARow(t *testing.T) {
	for name, failsEvery := range map[string]int{"it never fails": 1000, "every other run fails": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs := 0
				child := func(context.Context) error {
					time.Sleep(2 * time.Second)
					if runs++; runs%failsEvery == 0 {
						return errBoom
					}
					return nil
				}
				c := highlandertest.New()
				a := replica(t, c.Node("a"), child, quietly, highlander.WithBackoff(30*time.Second))
				b := replica(t, c.Node("b"), untilStopped, quietly)

				time.Sleep(203 * time.Second)
				if restarts, acquired := a.Status().Restarts, b.Status().Acquired; restarts != 101 || acquired != 0 {
					t.Errorf("it was restarted %d times, and has moved %d times", restarts, acquired)
				}
				if failures := failuresOf(t, c.Node("b")); failures != 0 {
					t.Errorf("the cluster shows %d failures in a row", failures)
				}
			})
		})
	}
}

func TestOnlyHealthyTimeEndsAStreak(t *testing.T) {
	for name, test := range map[string]struct {
		healthyFor time.Duration
		backsOff   bool
	}{
		"never healthy":        {0, true},
		"one check passes":     {40 * time.Second, true},
		"healthy for a minute": {70 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var started atomic.Int64
				child := func(ctx context.Context) error {
					started.Store(time.Now().UnixNano())
					return untilStopped(ctx)
				}
				check := func(context.Context) error {
					if time.Since(time.Unix(0, started.Load())) > test.healthyFor {
						return errBoom
					}
					return nil
				}
				var events eventCounts
				node := highlandertest.New().Node("a")
				replica(t, node, child, quietly, events.option(), highlander.WithBackoff(30*time.Second), highlander.WithHealthCheck(highlander.HealthCheck{Check: check}))

				time.Sleep(time.Hour)
				failures := failuresOf(t, node)
				unhealthy, backoffs := events[highlander.EventUnhealthy].Load(), events[highlander.EventBackoff].Load()
				if test.backsOff && (backoffs != unhealthy-highlander.DefaultMaxRestarts || int64(failures) != unhealthy) || !test.backsOff && (backoffs > 0 || failures > 1) {
					t.Errorf("it was unhealthy %d times, has backed off %d times, and shows %d failures in a row", unhealthy, backoffs, failures)
				}
			})
		})
	}
}
