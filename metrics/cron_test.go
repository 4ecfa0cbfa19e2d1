package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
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
				"ticks_total report failed":             2,
				"ticks_total report succeeded":          0,
				"last_run_failed report":                1,
				"last_run_duration_seconds report":      2,
				"due_timestamp_seconds report":          float64(due.Unix()),
				"last_success_timestamp_seconds report": 0,
				"paused report":                         0,
				"running report":                        0,
				"clock_ahead report":                    0,
			} {
				if value, ok := got["highlander_cron_"+name]; !ok || value != want {
					t.Errorf("%s is %v (present: %v), want %v", name, value, ok, want)
				}
			}
			_ = node.Close()
		}
	})
}

func TestLastSuccessOutlastsFailuresAndTakeOvers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, success := highlandertest.New(), time.Now().Add(time.Hour+2*time.Second)
		run := func(context.Context) error {
			time.Sleep(2 * time.Second)
			if time.Now().After(success) {
				return errors.New("boom")
			}
			return nil
		}

		for _, name := range []string{"a", "b"} {
			node := cluster.Node(name)
			job := cron.Wrap(node, cron.Job{ID: "report", Schedule: "@hourly", Run: run, Logger: slog.New(slog.DiscardHandler)})
			ctx, cancel := context.WithTimeout(t.Context(), 2*cron.MaxResults*time.Hour+time.Minute)
			_ = job.Serve(ctx) // until the time-out
			cancel()

			registry := prometheus.NewRegistry()
			registry.MustRegister(metrics.OfJobs(node, job))
			if got := gatherJobs(t, registry)["highlander_cron_last_success_timestamp_seconds report"]; got != float64(success.Unix()) {
				t.Errorf("on %s the last success is %v, want %v", name, got, success.Unix())
			}
			_ = node.Close()
		}
	})
}

func TestResetShowsInTheMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		fail := func(context.Context) error { return errors.New("boom") }
		job := cron.Wrap(node, cron.Job{ID: "payout", Schedule: "@hourly", Run: fail, Logger: slog.New(slog.DiscardHandler)})
		go func() { _ = job.Serve(t.Context()) }()
		time.Sleep(90 * time.Minute)
		resetAt := float64(time.Now().Unix())
		if err := cron.NewClient(node).Reset(t.Context(), "payout"); err != nil {
			t.Fatal(err)
		}

		registry := prometheus.NewRegistry()
		registry.MustRegister(metrics.OfJobs(node, job))
		got := gatherJobs(t, registry)
		if got["highlander_cron_acknowledged_timestamp_seconds payout"] != resetAt || got["highlander_cron_last_run_failed payout"] != 0 {
			t.Errorf("after a reset at %v the metrics are %v", resetAt, got)
		}
	})
}

func TestJobMetricsAgreeWithStatus(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	at := func(minutes int) time.Time { return now.Add(time.Duration(minutes) * time.Minute) }
	entry := func(minutes int, fields string) string {
		return fmt.Sprintf(`{"t":%d,%s}`, at(minutes).UnixMilli(), fields)
	}
	skipping := func(ticks int) string {
		return `"run":` + entry(-40, `"a":1`) + `,"results":[` + entry(-30, fmt.Sprintf(`"o":"skipped","c":%d`, ticks)) + `]`
	}

	for name, c := range map[string]struct {
		lastIn time.Duration
		state  string
		metric string
		want   int64
	}{
		"a skipped tick is still due":  {0, skipping(2), "due_timestamp_seconds", at(-30).Unix()},
		"the clocks differ a little":   {30 * time.Second, `"results":[]`, "clock_ahead", 0},
		"a clock was far ahead":        {time.Hour, `"results":[]`, "clock_ahead", 1},
		"a failure beside a bad clock": {time.Hour, `"results":[` + entry(-1, `"o":"failed","a":1`) + `]`, "last_run_failed", 1},
		"an earlier tick succeeds after a failure": {
			0, `"results":[` + entry(-3, `"o":"succeeded","a":1,"d":170000`) + `,` + entry(-1, `"o":"failed","a":1`) + `]`, "last_run_failed", 1,
		},
		"a failing job is paused": {
			0, `"paused":true,"results":[` + entry(-1, `"o":"failed","a":1`) + `]`, "last_run_failed", 0,
		},
		"a job was stopped and paused": {
			0, `"paused":true,"results":[` + entry(-1, `"o":"interrupted","a":1,"e":"stopped by an operator"`) + `]`, "last_run_failed", 0,
		},
	} {
		checkpoint := fmt.Appendf(nil, `{"cron":1,"last":%q,"next":%q,%s}`, now.Add(c.lastIn).Format(time.RFC3339), at(10).Format(time.RFC3339), c.state)
		cluster := fixedReport{Cluster: highlandertest.New().Node("a"), ids: []highlander.IDStatus{{ID: "report", Checkpoint: checkpoint}}}
		registry := prometheus.NewRegistry()
		registry.MustRegister(metrics.OfJobs(cluster, cron.Wrap(cluster, cron.Job{ID: "report"})))

		if got, ok := gatherJobs(t, registry)["highlander_cron_"+c.metric+" report"]; !ok || got != float64(c.want) {
			t.Errorf("%s: %s is %v (present: %v), want %v", name, c.metric, got, ok, c.want)
		}
	}
}

// fixedReport is a cluster whose report has the given ids.
type fixedReport struct {
	highlander.Cluster
	ids []highlander.IDStatus
}

func (c fixedReport) Inspect(context.Context) (highlander.Report, error) {
	return highlander.Report{IDs: c.ids}, nil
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

// HighlanderJobOverdue would fire for it.
func TestQueuedJobIsNotDue(t *testing.T) {
	tick := time.Now().Add(-time.Hour).Truncate(time.Second)
	checkpoint := fmt.Appendf(nil, `{"cron":1,"last":"2020-01-01T00:00:00Z","next":%q,"queued":%d}`, tick.Format(time.RFC3339), tick.UnixMilli())
	cluster := fixedReport{Cluster: highlandertest.New().Node("a"), ids: []highlander.IDStatus{{ID: "purge", Checkpoint: checkpoint}}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.OfJobs(cluster, cron.Wrap(cluster, cron.Job{ID: "purge"})))

	got := gatherJobs(t, registry)
	if _, isDue := got["highlander_cron_due_timestamp_seconds purge"]; isDue || got["highlander_cron_queued purge"] != 1 {
		t.Errorf("the metrics are %v", got)
	}
}
