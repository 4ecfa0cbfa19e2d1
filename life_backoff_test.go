package highlander_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/store"
	"highlander/store/storetest"
)

// failsAfter is a child whose runs last the given times and then fail. The last time repeats.
func failsAfter(times ...time.Duration) highlander.ServiceFunc {
	runs := 0
	return func(ctx context.Context) error {
		d := times[min(runs, len(times)-1)]
		runs++
		select {
		case <-time.After(d):
			return errBoom
		case <-ctx.Done():
			return nil
		}
	}
}

func untilStopped(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// someoneWaits is a Lookup of a cluster in which another node is next.
func someoneWaits(context.Context) (highlander.Holder, error) {
	return highlander.Holder{Node: "here", Next: "there"}, nil
}

// replica serves a child with the id "worker" until the test ends, which Serve must wait for.
func replica(t *testing.T, c highlander.Cluster, child highlander.ServiceFunc, opts ...highlander.Option) *highlander.Singleton {
	s := highlander.Wrap(c, highlander.ChildSpec{ID: "worker", Service: child}, opts...)
	served := make(chan error, 1)
	go func() { served <- s.Serve(t.Context()) }()
	t.Cleanup(func() { mustMatch(t, <-served, highlander.ErrShutdown) })
	synctest.Wait()
	return s
}

// storeNode opens a node on s in virtual time, and closes it when the test ends.
func storeNode(t *testing.T, s store.Store) *store.Cluster {
	t.Helper()
	start := time.Now().Add(-time.Second)
	c, err := store.New(s, store.Options{Logger: slog.New(slog.DiscardHandler), Clock: func() time.Duration { return time.Since(start) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func mustBeIn(t *testing.T, s *highlander.Singleton, want highlander.State) {
	t.Helper()
	synctest.Wait()
	if state := s.Status().State; state != want {
		t.Errorf("state is %v, want %v", state, want)
	}
}

func TestChildThatFailsSlowlyMovesIfAnotherNodeWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := newRig(tl, highlander.ChildSpec{Service: failsAfter(10 * time.Second), MaxRestarts: 1})
		r.cluster.lookup = someoneWaits
		r.start(t)
		r.cluster.grant(t)
		time.Sleep(time.Minute)
		r.cluster.grant(t)
		time.Sleep(time.Minute)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			10s failed #1: boom
			10s started #1
			20s failed #1: boom
			20s hand-over #1: boom
			20s release called
			20s released #1
			20s waiting
			1m0s acquired #2
			1m0s started #2
			1m10s failed #2: boom
			1m10s hand-over #2: boom
			1m10s release called
			1m10s released #2
			1m10s waiting`)
	})
}

func TestWhenAFailingChildMoves(t *testing.T) {
	const s = time.Second
	silent := func(ctx context.Context) (highlander.Holder, error) {
		<-ctx.Done()
		return highlander.Holder{}, ctx.Err()
	}
	for name, test := range map[string]struct {
		runs   []time.Duration
		lookup func(context.Context) (highlander.Holder, error)
		want   highlander.State
	}{
		"three failures in a row":    {[]time.Duration{2 * s, 2 * s, 2 * s, time.Hour}, someoneWaits, highlander.Running},
		"four":                       {[]time.Duration{2 * s, 2 * s, 2 * s, 2 * s, time.Hour}, someoneWaits, highlander.Waiting},
		"the fourth after 59 s":      {[]time.Duration{2 * s, 2 * s, 2 * s, 59 * s, time.Hour}, someoneWaits, highlander.Waiting},
		"a minute resets the count":  {[]time.Duration{2 * s, 2 * s, 2 * s, 60 * s, 2 * s, 2 * s, time.Hour}, someoneWaits, highlander.Running},
		"no other node waits":        {[]time.Duration{2 * s}, nil, highlander.Running},
		"the cluster does not reply": {[]time.Duration{2 * s}, silent, highlander.Running},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(newTimeline(), highlander.ChildSpec{Service: failsAfter(test.runs...), Restart: highlander.Transient})
				r.cluster.lookup = test.lookup
				r.start(t)
				r.cluster.grant(t)
				time.Sleep(5 * time.Minute)
				mustBeIn(t, r.Singleton, test.want)
			})
		})
	}
}

func TestWithoutBackoffFastFailuresStillEndServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(newTimeline(), highlander.ChildSpec{Service: failsAfter(0)}, highlander.WithBackoff(0))
		r.cluster.lookup = someoneWaits
		r.start(t)
		r.cluster.grant(t)
		mustMatch(t, r.returned(t), highlander.ErrTooManyRestarts, errBoom)
	})
}

func TestBackoffPausesGrowAndAreReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stableRun = 11
		starts := make(chan time.Time, 100)
		child := func(ctx context.Context) error {
			starts <- time.Now()
			switch len(starts) {
			case stableRun:
				time.Sleep(time.Minute)
			case stableRun + 4:
				<-ctx.Done()
			}
			return errBoom
		}
		s := replica(t, highlandertest.New().Node("a"), child, highlander.WithBackoff(10*time.Second))
		mustBeIn(t, s, highlander.BackingOff)
		if holder := s.Status().Holder; holder.Node != "" {
			t.Errorf("%s holds the id during the pause", holder.Node)
		}
		time.Sleep(time.Hour)

		last, jitter := <-starts, false
		for i, most := range []time.Duration{0, 0, 0, 1, 2, 4, 8, 10, 10, 10, 0, 0, 0, 1} {
			most *= time.Second
			start := <-starts
			pause := start.Sub(last)
			if i+1 == stableRun {
				pause -= time.Minute
			}
			if pause < most/2 || pause > most {
				t.Errorf("pause after run %d is %v, want %v to %v", i+1, pause, most/2, most)
			}
			last, jitter = start, jitter || pause != most
		}
		if !jitter {
			t.Error("the pauses have no jitter")
		}
		if got := s.Failures().Exits; got != 14 || s.Status().Restarts != 14 {
			t.Errorf("%d failures and %d restarts, want 14 of each", got, s.Status().Restarts)
		}
	})
}

func TestBackoffOutlastsAnOutageThatHitsAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, back := highlandertest.New(), time.Now().Add(10*time.Minute)
		var running atomic.Int32
		child := func(ctx context.Context) error {
			if time.Now().Before(back) {
				return errBoom
			}
			running.Add(1)
			return untilStopped(ctx)
		}
		var replicas []*highlander.Singleton
		for _, name := range []string{"a", "b", "c"} {
			replicas = append(replicas, replica(t, c.Node(name), child, highlander.WithBackoff(30*time.Second)))
		}
		time.Sleep(time.Until(back) + 31*time.Second)
		if n := running.Load(); n != 1 {
			t.Errorf("%d children run one pause after the outage, want 1", n)
		}
		for _, s := range replicas {
			if n := s.Failures().Exits; n < 20 || n > 50 { // one in each 15 to 30 s, and the first few
				t.Errorf("a node tried %d times in ten minutes", n)
			}
		}
	})
}

func TestBackoffDoesNotRunAChildThatIsDoneAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "job", failsAfter(0, time.Hour), highlander.WithBackoff(time.Second))
		if err != errBoom {
			t.Errorf("Run returned %v, want the error of the job", err)
		}
	})
}

// lateStore sees every change late, as a node that polls does.
type lateStore struct{ store.Store }

func (s lateStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	return s.Store.Watch(ctx, func(changes store.Changes) {
		time.Sleep(100 * time.Millisecond)
		tell(changes)
	})
}

func TestGoodNodeGetsItsTurnAfterTwoBadOnes(t *testing.T) {
	unhealthy := highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Interval: time.Second})
	clusters := map[string]func(t *testing.T) [3]highlander.Cluster{
		"in memory": func(*testing.T) [3]highlander.Cluster {
			c := highlandertest.New()
			return [3]highlander.Cluster{c.Node("a"), c.Node("b"), c.Node("c")}
		},
		"on a server that the good node hears last": func(t *testing.T) [3]highlander.Cluster {
			server := storetest.NewServer()
			return [3]highlander.Cluster{storeNode(t, server.Open()), storeNode(t, server.Open()), storeNode(t, lateStore{server.Open()})}
		},
	}
	for cluster, open := range clusters {
		for name, bad := range map[string]struct {
			runsFor time.Duration
			opts    []highlander.Option
		}{
			"slow failures":         {2 * time.Second, nil},
			"back-off":              {2 * time.Second, []highlander.Option{highlander.WithBackoff(time.Minute)}},
			"a very short back-off": {2 * time.Second, []highlander.Option{highlander.WithBackoff(time.Millisecond)}},
			"failing health checks": {time.Hour, []highlander.Option{unhealthy}},
		} {
			t.Run(fmt.Sprint(cluster, ", ", name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					nodes := open(t)
					var replicas []*highlander.Singleton
					for _, node := range nodes[:2] {
						replicas = append(replicas, replica(t, node, failsAfter(bad.runsFor), bad.opts...))
						time.Sleep(500 * time.Millisecond)
					}
					replicas = append(replicas, replica(t, nodes[2], untilStopped))
					time.Sleep(time.Minute)

					mustBeIn(t, replicas[2], highlander.Running)
					var turns []int
					for _, s := range replicas {
						turns = append(turns, s.Status().Acquired)
					}
					if !slices.Equal(turns, []int{1, 1, 1}) {
						t.Errorf("the nodes had %v turns, want one each", turns)
					}
				})
			})
		}
	}
}

// A node that lets others go first must not leave a free id alone.
func TestNodeThatHandedOverTakesAFreeID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		a := replica(t, c.Node("a"), failsAfter(2*time.Second))
		if err := highlander.Run(t.Context(), c.Node("b"), "worker", func(context.Context) error {
			time.Sleep(120 * time.Millisecond)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
		mustBeIn(t, a, highlander.Running)
	})
}

// eventCounts counts the events of a singleton by kind.
type eventCounts [highlander.EventEligible + 1]atomic.Int64

func (c *eventCounts) option() highlander.Option {
	return highlander.WithObserver(func(e highlander.Event) { c[e.Kind].Add(1) })
}

func failuresOf(t *testing.T, c highlander.Cluster) int {
	t.Helper()
	synctest.Wait()
	report, err := c.Inspect(t.Context())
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
				wantBackoffs := int64(0)
				if test.backsOff {
					wantBackoffs = unhealthy - highlander.DefaultMaxRestarts
				}
				if backoffs != wantBackoffs || int64(failures) != unhealthy {
					t.Errorf("it was unhealthy %d times, has backed off %d times, and shows %d failures in a row", unhealthy, backoffs, failures)
				}
			})
		})
	}
}
