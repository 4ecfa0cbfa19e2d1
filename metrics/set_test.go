package metrics_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/settest"
	"highlander/metrics"
)

func TestSetHasSumsThatSurviveARetirement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		set := settest.Serve(t, node, 30, 10)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(metrics.OfCluster(node), metrics.OfSupervisor(node, highlander.Supervise(highlander.OneForOne, set.Scheduler)))

		expectAfter := func(d time.Duration, jobs, failing, succeeded, failed float64) {
			t.Helper()
			synctest.Sleep(d)
			got := gatherJobs(t, registry)
			for name, want := range map[string]float64{
				"highlander_cron_jobs invoice":                     jobs,
				"highlander_cron_last_run_failed invoice":          failing,
				"highlander_cron_ticks_total invoice succeeded":    succeeded,
				"highlander_cron_ticks_total invoice failed":       failed,
				"highlander_problem invoice last run failed error": min(failing, 1),
			} {
				if got[name] != want {
					t.Errorf("%s is %v, want %v", name, got[name], want)
				}
			}
			for name := range got {
				if strings.Contains(name, "invoice/") {
					t.Errorf("a job has the series %s", name)
				}
			}
		}

		expectAfter(70*time.Minute, 30, 20, 0, 0) // the first scrape
		expectAfter(time.Hour, 30, 20, 10, 20)
		set.Jobs.Store(5)
		expectAfter(time.Hour, 5, 0, 15, 20)
		set.Jobs.Store(31) // the retired jobs return with their old counts, and one job is new
		expectAfter(10*time.Minute, 31, 0, 15, 20)
		set.Jobs.Store(32) // its first tick precedes its first scrape
		expectAfter(time.Hour, 32, 22, 25, 42)
	})
}
