package main

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/highlandertest"
)

func TestTenantsAreSpreadAddedAndForgotten(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelError)
	synctest.Test(t, func(t *testing.T) {
		var tenants atomic.Value // "" stands for an error
		list := func() ([]string, error) {
			if text := tenants.Load().(string); text != "" {
				return strings.Fields(text), nil
			}
			return nil, errors.New("the database is down")
		}
		var workers atomic.Int64
		work := func(ctx context.Context, _ string) error {
			workers.Add(1)
			defer workers.Add(-1)
			<-ctx.Done()
			return nil
		}

		tenants.Store("t1 t2 t3 t4 t5 t6")
		c := highlandertest.New()
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		var registry *prometheus.Registry // of the last replica
		for _, name := range []string{"a", "b", "c"} {
			registry = prometheus.NewPedanticRegistry()
			r := &replica{cluster: c.Node(name), inspector: c.Node(name).(highlander.Inspector), registry: registry, work: work}
			serving.Go(func() { r.serve(t.Context(), list) })
			time.Sleep(300 * time.Millisecond)
		}

		expectEach := func(n int) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			report, err := c.Node("a").(highlander.Inspector).Inspect(t.Context())
			counts := map[string]int{}
			for _, status := range report.IDs {
				counts[status.Holder.Node]++
			}
			if err != nil || !maps.Equal(counts, map[string]int{"a#1": n, "b#1": n, "c#1": n}) || workers.Load() != int64(3*n) {
				t.Fatalf("%d workers run, and the ids are on %v, want %d on each node: %v", workers.Load(), counts, n, err)
			}

			families, err := registry.Gather()
			series := map[string]int{}
			for _, family := range families {
				series[family.GetName()] = len(family.GetMetric())
			}
			if got := series["highlander_running"]; err != nil || got != 3*n {
				t.Fatalf("there are metrics of %d tenants, want %d: %v", got, 3*n, err)
			}
		}
		expectEach(2)
		tenants.Store("")
		expectEach(2)
		tenants.Store("t1 t2 t3 t4 t5 t6 t7 t8 t9")
		expectEach(3)
		tenants.Store("t1 t8 t10")
		expectEach(1)
		tenants.Store("t1 t2 t3 t4 t5 t6") // removed tenants return
		expectEach(2)
	})
}
