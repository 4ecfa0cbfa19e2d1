package metrics_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/metrics"
)

func TestSupervisorHasTheMetricsOfAllSingletonsAndJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		failsHourly := highlander.ServiceFunc(func(ctx context.Context) error {
			select {
			case <-time.After(time.Hour):
			case <-ctx.Done():
			}
			return errors.New("boom")
		})
		relay := highlander.Wrap(node, highlander.ChildSpec{ID: "relay", Service: highlander.Supervise(highlander.OneForOne, failsHourly)},
			highlander.WithLogger(suite.Logger()))
		job := cron.Wrap(node, cron.Job{ID: "report", Schedule: "@hourly", Run: func(context.Context) error { return nil }, Logger: suite.Logger()})
		app := highlander.Supervise(highlander.OneForOne, relay, highlander.Supervise(highlander.OneForOne, highlander.Child{Service: job}))

		registry := prometheus.NewRegistry()
		collector := metrics.OfSupervisor(node, app)
		registry.MustRegister(collector)
		served := make(chan error)
		go func() { served <- app.Serve(t.Context()) }()
		t.Cleanup(func() { <-served })
		time.Sleep(150 * time.Minute)

		got := gatherJobs(t, registry)
		for name, want := range map[string]float64{
			"highlander_running relay":                     1,
			"highlander_failures_total relay":              2,
			"highlander_running report":                    1,
			"highlander_cron_ticks_total report succeeded": 2,
		} {
			if got[name] != want {
				t.Errorf("%s is %v, want %v", name, got[name], want)
			}
		}

		suite.Must(t, app.Remove(t.Context(), "supervisor"))
		suite.Must(t, app.Add(highlander.Wrap(node, highlander.ChildSpec{ID: "added", Service: failsHourly}, highlander.WithLogger(suite.Logger()))))
		synctest.Wait()
		got = gatherJobs(t, registry)
		if _, stays := got["highlander_cron_ticks_total report succeeded"]; stays || got["highlander_running added"] != 1 {
			t.Errorf("the metrics do not follow the children: %v", got)
		}
		if !registry.Unregister(collector) {
			t.Error("the collector cannot be unregistered after a change")
		}
	})
}
