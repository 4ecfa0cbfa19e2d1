package memory_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
)

// maxGrowth, in bytes, allows for the caches of the runtime.
const maxGrowth = 64 << 10

// expectFlat repeats round, and fails if that leaves anything on the heap. The soak check has a hundred
// times the rounds, except under the race detector, where they would take too long.
func expectFlat(t *testing.T, rounds int, round func()) {
	t.Helper()
	if suite.Soak && !suite.Race {
		rounds *= 100
	}
	for range 100 {
		round()
	}
	before := suite.LiveHeap()
	for range rounds {
		round()
	}
	growth := suite.LiveHeap() - before
	t.Logf("the heap grows by %d bytes in %d rounds", growth, rounds)
	if growth > maxGrowth {
		t.Errorf("at most %d bytes are allowed", maxGrowth)
	}
}

func saveSome(ctx context.Context) error {
	lease, _ := highlander.FromContext(ctx)
	return lease.Save(ctx, make([]byte, 500))
}

func TestHeapStaysFlatOverRunsOfAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := cron.Wrap(open(t), cron.Job{ID: "x", Schedule: "@every 1s", Run: saveSome}, highlander.WithSpread())
		serve(t, highlander.Supervise(highlander.OneForOne, job))
		expectFlat(t, 10_000, func() { time.Sleep(time.Second) })
	})
}

func TestHeapStaysFlatOverLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := open(t)
		expectFlat(t, 10_000, func() {
			suite.Must(t, highlander.Run(t.Context(), cluster, "x", saveSome))
			time.Sleep(time.Millisecond)
		})
	})
}

func TestRetiredIDLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, tenants := open(t), highlander.Supervise(highlander.OneForOne)
		serve(t, tenants)
		count := 0
		expectFlat(t, 1000, func() {
			count++
			id := fmt.Sprint("tenant-", count)
			suite.Must(t, tenants.Add(cron.Wrap(cluster, cron.Job{ID: id, Schedule: "@every 10s", Run: saveSome})))
			time.Sleep(15 * time.Second)
			suite.Must(t, tenants.Remove(t.Context(), id))
		})
	})
}
