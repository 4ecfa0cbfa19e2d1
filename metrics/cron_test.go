package metrics_test

import (
	"context"
	"errors"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/servers"
	"highlander/metrics"
)

func TestJobMetricsOutlastTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		job := cron.Wrap(node, cron.Job{
			ID:       "report",
			Schedule: "@hourly",
			Run:      func(context.Context) error { time.Sleep(2 * time.Second); return errors.New("boom") },
			Logger:   slog.New(slog.DiscardHandler),
		})
		registry := prometheus.NewRegistry()
		registry.MustRegister(metrics.OfJobs(node, job))
		due := time.Now().Add(3 * time.Hour)
		go func() { _ = job.Serve(t.Context()) }()
		time.Sleep(150 * time.Minute)

		for range 2 { // the second time, the cluster does not answer
			got := gatherJobs(t, registry)
			for name, want := range map[string]float64{
				"ticks_total report failed":        2,
				"ticks_total report succeeded":     0,
				"last_run_failed report":           1,
				"last_run_duration_seconds report": 2,
				"due_timestamp_seconds report":     float64(due.Unix()),
				"paused report":                    0,
				"running report":                   0,
				"clock_ahead report":               0,
			} {
				if value, ok := got["highlander_cron_"+name]; !ok || value != want {
					t.Errorf("%s is %v (present: %v), want %v", name, value, ok, want)
				}
			}
			_ = node.Close()
		}
	})
}

// gatherJobs returns the values by their name and labels.
func gatherJobs(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			key := []string{family.GetName()}
			for _, label := range m.GetLabel() {
				key = append(key, label.GetValue())
			}
			values[strings.Join(key, " ")] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return values
}

func TestJobAlerts(t *testing.T) {
	servers.Need(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "cron_alerts_test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
