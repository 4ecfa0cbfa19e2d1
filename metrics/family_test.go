package metrics_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/metrics"
)

func TestEachCollectorCanBeUnregisteredAndRegisteredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		var served sync.WaitGroup
		t.Cleanup(served.Wait)
		newJob := func(id string) *cron.Scheduler {
			run := func(context.Context) error { return nil }
			return cron.Wrap(node, cron.Job{ID: id, Schedule: "@every 1m", Run: run, Logger: suite.Logger()}, highlander.WithLogger(suite.Logger()))
		}
		job, other := newJob("report"), newJob("other")
		app := highlander.Supervise(highlander.OneForOne, job)
		served.Go(func() { _ = app.Serve(t.Context()) })
		served.Go(func() { _ = other.Serve(t.Context()) })
		time.Sleep(90 * time.Second)

		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(metrics.Of(other.Singleton()), metrics.OfJobs(node, other))
		count := func() int {
			n, err := testutil.GatherAndCount(registry)
			suite.Must(t, err)
			return n
		}
		others := count()

		for name, newCollector := range map[string]func() prometheus.Collector{
			"Of":           func() prometheus.Collector { return metrics.Of(job.Singleton()) },
			"OfJobs":       func() prometheus.Collector { return metrics.OfJobs(node, job) },
			"OfSupervisor": func() prometheus.Collector { return metrics.OfSupervisor(node, app) },
			"OfCluster":    func() prometheus.Collector { return metrics.OfCluster(node) },
		} {
			for range 2 {
				collector := newCollector()
				suite.Must(t, registry.Register(collector))
				if registry.Register(newCollector()) == nil {
					t.Fatalf("%s can be registered twice", name)
				}
				if n := count(); n <= others {
					t.Errorf("%s adds %d metrics", name, n-others)
				}
				if !registry.Unregister(collector) || count() != others {
					t.Fatalf("%s cannot be unregistered", name)
				}
			}
		}
	})
}
