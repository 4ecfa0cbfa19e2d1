package main

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/highlandertest"
	"highlander/metrics"
)

func TestTenantsAreSpreadAddedAndForgotten(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelError)
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "tenants.txt")
		must := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		write := func(text string) { must(os.WriteFile(file, []byte(text), 0o600)) }

		write("t1 t2 t3 t4 t5 t6")
		c := highlandertest.New()
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		var registry *prometheus.Registry // of the last replica
		for _, name := range []string{"a", "b", "c"} {
			registry = prometheus.NewPedanticRegistry()
			node, tenants := c.Node(name), highlander.Supervise(highlander.OneForOne)
			registry.MustRegister(metrics.OfSupervisor(node, tenants))
			list := highlander.Child{Service: follow(file, node, tenants), Backoff: 10 * time.Second}
			serving.Go(func() { must(highlander.Supervise(highlander.OneForOne, tenants, list).Serve(t.Context())) })
			time.Sleep(300 * time.Millisecond)
		}

		expectEach := func(n int) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			report, err := c.Node("a").Inspect(t.Context())
			counts := map[string]int{}
			for _, status := range report.IDs {
				counts[status.Holder.Node]++
			}
			if err != nil || !maps.Equal(counts, map[string]int{"a#1": 2 * n, "b#1": 2 * n, "c#1": 2 * n}) {
				t.Fatalf("the ids are on %v, want %d on each node: %v", counts, 2*n, err)
			}

			families, err := registry.Gather()
			series := map[string]int{}
			for _, family := range families {
				series[family.GetName()] = len(family.GetMetric())
			}
			if got := series["highlander_cron_paused"]; err != nil || got != 3*n {
				t.Fatalf("there are metrics of %d tenants, want %d: %v", got, 3*n, err)
			}
		}
		expectEach(2)
		must(os.Remove(file))
		expectEach(2)
		write("t1 t2 t3 t4 t5 t6 t7 t8 t9")
		expectEach(3)
		write("t1 bad\x00name t8 t10 t10")
		expectEach(1)
		write("t1 t2 t3 t4 t5 t6") // removed tenants return
		expectEach(2)
	})
}
