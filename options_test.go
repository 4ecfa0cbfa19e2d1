package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

var quietly = highlander.WithLogger(slog.New(slog.DiscardHandler))

// supervise serves a child again and again, as a supervisor does, until stop is called.
func supervise(t *testing.T, c highlander.Cluster, id string, child highlander.ServiceFunc, opts ...highlander.Option) (stop func()) {
	s := highlander.Wrap(c, highlander.ChildSpec{ID: id, Service: child}, append(opts, quietly)...)
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		for errors.Is(s.Serve(ctx), highlander.ErrTooManyRestarts) {
			time.Sleep(time.Second)
		}
	})
	stop = func() {
		cancel()
		serving.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// counting is a child that counts its starts.
func counting(starts *atomic.Int64) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		starts.Add(1)
		return untilStopped(ctx)
	}
}

func TestPreemptionMovesTheChildBackAfterItsTime(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		a := replica(t, open("a"), untilStopped)
		time.Sleep(time.Second)
		b := replica(t, open("b"), untilStopped, highlander.WithPriority(1), highlander.WithPreempt(30*time.Second))
		time.Sleep(29 * time.Second)
		mustBeIn(t, a, highlander.Running)
		time.Sleep(3 * time.Second)
		mustBeIn(t, b, highlander.Running)

		// After a move it goes last for a minute, and then waits again.
		if err := b.Move(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(89 * time.Second)
		mustBeIn(t, a, highlander.Running)
		time.Sleep(4 * time.Second)
		mustBeIn(t, b, highlander.Running)
	})
}

func TestPreemptingNodeWhoseChildNeverWorksGoesLastForTenMinutes(t *testing.T) {
	fails := func(context.Context) error { return errBoom }
	for name, test := range map[string]struct {
		child  highlander.ServiceFunc
		option highlander.Option
	}{
		"it gives up":     {fails, highlander.WithBackoff(0)},
		"it backs off":    {fails, highlander.WithBackoff(30 * time.Second)},
		"it is unhealthy": {untilStopped, highlander.WithHealthCheck(highlander.HealthCheck{Check: fails})},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := highlandertest.New()
				var starts atomic.Int64
				supervise(t, c.Node("a"), "worker", counting(&starts))
				synctest.Wait()
				supervise(t, c.Node("b"), "worker", test.child, test.option, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
				time.Sleep(time.Hour)
				if restarts := starts.Load() - 1; restarts != 6 {
					t.Errorf("the good child has restarted %d times in an hour, want 6", restarts)
				}
			})
		})
	}
}

func TestPreferredNodeReturnsTenMinutesAfterAnOutageOfAllChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, end := highlandertest.New(), time.Now().Add(time.Hour)
		child := func(ctx context.Context) error {
			if time.Now().Before(end) {
				return errBoom
			}
			return untilStopped(ctx)
		}
		backoff := highlander.WithBackoff(30 * time.Second)
		replica(t, c.Node("a"), child, backoff, quietly)
		preferred := replica(t, c.Node("b"), child, backoff, quietly, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		time.Sleep(time.Until(end) + 11*time.Minute)
		mustBeIn(t, preferred, highlander.Running)
	})
}

func TestNodeWhoseChildIsDoneAsksForNoMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		spec := highlander.ChildSpec{ID: "worker", Restart: highlander.Transient, Service: highlander.ServiceFunc(func(context.Context) error { return nil })}
		done := highlander.Wrap(c.Node("a"), spec, quietly, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		go func() { _ = done.Serve(t.Context()) }()
		mustBeIn(t, done, highlander.Done)

		running := replica(t, c.Node("b"), untilStopped, quietly)
		c.Expire("worker")
		time.Sleep(time.Hour)
		mustBeIn(t, running, highlander.Running)
	})
}

// recordingCluster records the placement of each Acquire.
type recordingCluster struct {
	highlander.Cluster
	placements chan highlander.Placement
}

func (c recordingCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	c.placements <- opts.Placement
	return c.Cluster.Acquire(ctx, id, opts)
}

func TestNodeGoesLastOnlyWithAPlacementOption(t *testing.T) {
	for name, test := range map[string]struct {
		option highlander.Option
		want   highlander.Placement
	}{
		"none":     {quietly, highlander.Placement{}},
		"priority": {highlander.WithPriority(0), highlander.Placement{GoLastFor: time.Minute}},
		"spread":   {highlander.WithSpread(), highlander.Placement{Spread: true, GoLastFor: time.Minute}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := recordingCluster{highlandertest.New().Node("a"), make(chan highlander.Placement, 2)}
				if err := replica(t, c, untilStopped, test.option).Move(t.Context()); err != nil {
					t.Fatal(err)
				}
				if first, second := <-c.placements, <-c.placements; first.GoLastFor != 0 || second != test.want {
					t.Errorf("it has asked with %+v, and then with %+v", first, second)
				}
			})
		})
	}
}

func TestNewestPriorityIsTheStartOfTheProcess(t *testing.T) {
	c := recordingCluster{highlandertest.New().Node("a"), make(chan highlander.Placement, 2)}
	for range 2 {
		if err := highlander.Run(t.Context(), c, "worker", func(context.Context) error { return nil }, highlander.WithPriorityNewest()); err != nil {
			t.Fatal(err)
		}
	}
	first, second := (<-c.placements).Priority, (<-c.placements).Priority
	if first != second || first <= math.MaxInt32 || first > time.Now().UnixMilli() {
		t.Errorf("the priorities are %d and %d", first, second)
	}
}

func TestRollingDeployMovesOnceToTheNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		var starts atomic.Int64
		var stops []func()
		for i := range 10 {
			stops = append(stops, supervise(t, c.Node(fmt.Sprint(i)), "worker", counting(&starts), highlander.WithPriorityNewest()))
			synctest.Wait()
			if i >= 5 {
				stops[i-5]()
			}
		}
		if synctest.Wait(); starts.Load() != 2 {
			t.Errorf("the child has started %d times", starts.Load())
		}
	})
}

func TestSpreadEvensOutAndComesToRest(t *testing.T) {
	const ids = 60
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		var starts atomic.Int64
		add := func(name string) (c highlander.Cluster, stops []func()) {
			c = open(name)
			for i := range ids {
				stops = append(stops, supervise(t, c, fmt.Sprint("id", i), counting(&starts), highlander.WithSpread()))
			}
			time.Sleep(time.Second)
			return c, stops
		}
		a, _ := add("a")
		mustBeEven := func(nodes, tolerance int) {
			t.Helper()
			holders, err := a.Holders(t.Context())
			counts := map[string]int{}
			for _, holder := range holders {
				counts[holder.Node]++
			}
			for _, count := range counts {
				if err != nil || len(holders) != ids || len(counts) != nodes || count > ids/nodes+tolerance {
					t.Fatalf("the ids are on %v: %v", counts, err)
				}
			}
		}
		_, stopsOfB := add("b")
		add("c")
		time.Sleep(2 * time.Minute)
		mustBeEven(3, 0)

		starts.Store(0)
		add("d")
		time.Sleep(10 * time.Minute)
		mustBeEven(4, 0)
		if moves := starts.Load(); moves > ids/4+2 {
			t.Errorf("the fourth node has moved %d ids", moves)
		}

		for _, stop := range stopsOfB {
			stop()
		}
		time.Sleep(2 * time.Second)
		mustBeEven(3, 2)
	})
}

func TestBadPlacementIsRefused(t *testing.T) {
	node := highlandertest.New().Node("a")
	run := func(option highlander.Option) error {
		return highlander.Run(t.Context(), node, "worker", func(context.Context) error { return nil }, option)
	}
	if err := run(highlander.WithPreempt(-time.Second)); err == nil || !strings.Contains(err.Error(), "WithPreempt is -1s") {
		t.Errorf("a negative time: %v", err)
	}
	if err := run(highlander.WithPriority(math.MaxInt)); math.MaxInt > math.MaxInt32 && (err == nil || !strings.Contains(err.Error(), "2147483647 are allowed")) {
		t.Errorf("a priority that is too high: %v", err)
	}
}
