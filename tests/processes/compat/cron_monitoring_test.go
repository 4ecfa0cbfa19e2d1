//go:build unix

package compat

import (
	"net/http"
	"testing"

	"highlander/internal/test/servers"
)

// What scripts and Prometheus read about a scheduled job.
func TestJobMonitoringStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		url, addr := "gossip://"+servers.FreeAddr()+"?expect=1", servers.FreeAddr()

		// The first run fails, and is closed by the second trigger. The second run waits for its retry.
		r.start(t, "cron", "--id", jobID, "--cluster", url, "--http", addr, "--schedule", leapDay,
			"--retries", "1", "--retry-delay", "1h", "--", "sh", "-c", "sleep 0.01; exit 7")
		for range 2 {
			eventually(t, "a trigger", func() error {
				_, err := r.run(t, "cron", "trigger", jobID, "--cluster", url)
				return err
			})
		}

		eventually(t, "cron list --json", func() error {
			text, err := r.run(t, "cron", "list", "--json", "--cluster", url)
			if err != nil {
				return err
			}
			return hasFields(text, append(jobFields("jobs."), "jobs.id string", "jobs.holder string")...)
		})
		eventually(t, "/api/state", func() error {
			text, err := get(addr, "/api/state", http.StatusOK)
			if err != nil {
				return err
			}
			return hasFields(text, jobFields("ids.job.")...)
		})
		eventually(t, "the problems in status --json", func() error {
			text, err := r.run(t, "status", "--json", "--cluster", url)
			if err != nil {
				return err
			}
			return hasFields(text, "ids.problem string", "problems.kind string", "problems.subject string",
				"problems.count float64", "problems.detail string")
		})
		eventually(t, "the metrics of the queue and the last success", func() error {
			return hasMetrics(addr, "highlander_cron_queued gauge {id}", "highlander_cron_last_success_timestamp_seconds gauge {id}")
		})
		eventually(t, "/metrics", func() error {
			return hasMetrics(addr,
				"highlander_running gauge {id}",
				"highlander_cron_ticks_total counter {id,outcome}",
				"highlander_cron_due_timestamp_seconds gauge {id}",
				"highlander_cron_last_run_failed gauge {id}",
				"highlander_cron_last_run_duration_seconds gauge {id}",
				"highlander_cron_running gauge {id}",
				"highlander_cron_paused gauge {id}",
				"highlander_cron_clock_ahead gauge {id}",
			)
		})
	})
}

// leapDay is a schedule that leaves it to the test to start runs.
const leapDay = "0 0 29 2 *"

// jobFields returns the JSON fields of a job's status, for hasFields.
func jobFields(prefix string) []string {
	fields := []string{
		"schedule string", "zone string", "paused bool", "since string", "last string", "next string", "retry_at string",
		"counts.succeeded float64", "counts.failed float64", "counts.timed_out float64", "counts.interrupted float64",
		"counts.missed float64", "counts.skipped float64", "counts.paused float64", "counts.triggered float64",
	}
	for _, field := range []string{
		"tick string", "ticks float64", "outcome string", "manual bool", "node string",
		"started string", "duration_ns float64", "attempts float64", "error string",
	} {
		fields = append(fields, "running."+field, "results."+field)
	}
	return withPrefix(prefix, fields...)
}
