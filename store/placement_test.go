package store_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/store"
	"highlander/store/storetest"
)

// replica holds ids as a singleton does: it releases one when asked to move, and waits again.
type replica struct {
	*store.Cluster
	client *storetest.Client
	stop   func()
}

// fleet is a set of replicas in a bubble.
type fleet struct {
	*bubble
	leases atomic.Int64 // that have begun
}

func inFleet(t *testing.T, test func(f *fleet)) {
	inBubble(t, func(b *bubble) { test(&fleet{bubble: b}) })
}

func numbered(from, to int) (ids []string) {
	for i := from; i < to; i++ {
		ids = append(ids, fmt.Sprint("id-", i))
	}
	return ids
}

func (f *fleet) start(name string, placement highlander.Placement, ids ...string) *replica {
	r := &replica{client: f.server.Open()}
	r.Cluster = f.nodeWith(name, r.client)
	ctx, cancel := context.WithCancel(f.Context())
	var children sync.WaitGroup
	for _, id := range ids {
		children.Go(func() { f.serve(ctx, r, id, placement) })
	}
	r.stop = func() {
		cancel()
		children.Wait()
		_ = r.Close()
	}
	f.Cleanup(r.stop)
	time.Sleep(time.Second)
	return r
}

func (f *fleet) serve(ctx context.Context, r *replica, id string, placement highlander.Placement) {
	for {
		held, end := context.WithCancel(ctx)
		lease, err := r.Acquire(ctx, id, highlander.AcquireOptions{Placement: placement, OnMove: end})
		if err != nil {
			end()
			return
		}
		f.leases.Add(1)
		select {
		case <-held.Done():
		case <-lease.Done():
		}
		end()
		_ = lease.Release(ctx)
		placement.GoLastFor = time.Minute
	}
}

// counts returns how many ids each host holds.
func (f *fleet) counts(r *replica) map[string]int {
	holders, err := r.Holders(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	counts := map[string]int{}
	for _, h := range holders {
		host, _, _ := strings.Cut(h.Node, "#")
		counts[host]++
	}
	return counts
}

func (f *fleet) expectEven(r *replica, nodes, ids, tolerance int) {
	f.Helper()
	counts := f.counts(r)
	sorted := slices.Sorted(maps.Values(counts))
	if len(sorted) != nodes || sorted[0] < ids/nodes-tolerance || sorted[nodes-1] > (ids+nodes-1)/nodes+tolerance {
		f.Fatalf("%d ids on %d nodes: %v", ids, nodes, counts)
	}
}

// movesIn returns how many leases begin while do runs and in the time after it.
func (f *fleet) movesIn(after time.Duration, do func()) int {
	before := f.leases.Load()
	do()
	time.Sleep(after)
	return int(f.leases.Load() - before)
}

func TestSpreadEvensOutAndComesToRest(t *testing.T) {
	for _, n := range []int{4, 12, 600} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				spread, ids := highlander.Placement{Spread: true}, numbered(0, n)
				a := f.start("a", spread, ids...)
				b := f.start("b", spread, ids...)
				f.start("c", spread, ids...)
				if counts := f.counts(a); counts["a"] != n {
					f.Errorf("before the quiet time: %v", counts)
				}
				time.Sleep(2 * time.Minute)
				f.expectEven(a, 3, n, 0)

				moves := f.movesIn(2*time.Minute, func() { f.start("d", spread, ids...) })
				f.expectEven(a, 4, n, 0)
				if moves > n/4+n/40 {
					f.Errorf("the fourth node has moved %d ids", moves)
				}
				if moves := f.movesIn(5*time.Minute, func() {}); moves > 0 {
					f.Errorf("%d ids have moved in a stable cluster", moves)
				}

				// The ids of a dead node spread at once, not after the quiet time.
				b.client.CutSend()
				time.Sleep(store.DefaultTTL + 2*time.Second)
				f.expectEven(a, 3, n, 1)
			})
		})
	}
}

func TestSpreadWithDifferentSetsOfIDs(t *testing.T) {
	inFleet(t, func(f *fleet) {
		spread := highlander.Placement{Spread: true}
		a := f.start("a", spread, numbered(0, 90)...)
		f.start("b", spread, numbered(0, 10)...)
		f.start("c", spread, numbered(10, 90)...)
		time.Sleep(3 * time.Minute)
		if counts, want := f.counts(a), (map[string]int{"a": 40, "b": 10, "c": 40}); !maps.Equal(counts, want) {
			f.Errorf("the ids are on %v, want %v", counts, want)
		}
		if moves := f.movesIn(5*time.Minute, func() {}); moves > 0 {
			f.Errorf("%d ids have moved in a stable cluster", moves)
		}
	})
}

func TestHigherPriorityReplacesTheHeirAndPreemptsOnlyOnRequest(t *testing.T) {
	inFleet(t, func(f *fleet) {
		a := f.start("a", highlander.Placement{}, "x")
		f.start("b", highlander.Placement{}, "x")
		c := f.start("c", highlander.Placement{Priority: 1}, "x")
		time.Sleep(time.Hour)
		if holder, _ := a.Lookup(f.Context(), "x"); holder.Node != a.Node() || holder.Next != c.Node() {
			f.Fatalf("without preemption: %+v", holder)
		}

		f.start("d", highlander.Placement{Priority: 2, PreemptAfter: 30 * time.Second}, "x")
		time.Sleep(28 * time.Second)
		if counts := f.counts(a); counts["a"] != 1 {
			f.Fatalf("before its time: %v", counts)
		}
		if moves := f.movesIn(time.Hour, func() {}); moves != 1 || f.counts(a)["d"] != 1 {
			f.Errorf("after %d moves: %v", moves, f.counts(a))
		}
	})
}

func TestNodeThatGaveTheIDUpGoesLast(t *testing.T) {
	inFleet(t, func(f *fleet) {
		a := f.start("a", highlander.Placement{Priority: 2}, "x")
		f.start("b", highlander.Placement{Priority: 1}, "x")
		c := f.start("c", highlander.Placement{}, "x")
		if err := a.Move(f.Context(), "x", ""); err != nil {
			f.Fatal(err)
		}
		for _, want := range []*replica{c, a} {
			time.Sleep(50 * time.Second)
			if holder, _ := a.Lookup(f.Context(), "x"); holder.Next != want.Node() {
				f.Errorf("%+v, want %s next", holder, want.Node())
			}
		}
	})
}

func TestRollingDeployMovesOnceToTheNewest(t *testing.T) {
	inFleet(t, func(f *fleet) {
		start := func(name string) *replica {
			return f.start(name, highlander.Placement{Priority: time.Now().UnixMilli()}, "x")
		}
		var old []*replica
		for i := range 5 {
			old = append(old, start(fmt.Sprint("old", i)))
		}
		if moves := f.movesIn(time.Minute, func() {
			for i, r := range old {
				start(fmt.Sprint("new", i))
				r.stop()
			}
		}); moves != 1 {
			f.Errorf("the id has moved %d times", moves)
		}
	})
}

func TestFlappingNodeStopsCausingMoves(t *testing.T) {
	for name, placement := range map[string]highlander.Placement{
		"preempt": {Priority: 1, PreemptAfter: 10 * time.Second},
		"spread":  {Spread: true},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				ids := numbered(0, 12)
				f.start("a", highlander.Placement{Spread: placement.Spread}, ids...)
				flap := func() {
					for range 5 {
						r := f.start("b", placement, ids...)
						time.Sleep(30 * time.Second)
						r.client.CutSend()
						r.stop()
						time.Sleep(15 * time.Second)
					}
				}
				if first, later := f.movesIn(0, flap), f.movesIn(0, flap); first == 0 || later > 0 {
					f.Errorf("%d moves at first, and %d later", first, later)
				}
			})
		})
	}
}
