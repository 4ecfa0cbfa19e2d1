//go:build unix

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
)

// What scripts and Prometheus read about a named crontab whose job fails.
func TestProblemMonitoringStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		cluster, addr := "gossip://"+servers.FreeAddr()+"?expect=1", servers.FreeAddr()
		alarm := filepath.Join(t.TempDir(), "alarm")
		r.startCrontab(t, cluster, "# id: backup\n"+leapDay+" echo disk full; exit 7\n",
			"--http", addr, "--on-failure", "env >'"+alarm+"'")
		r.awaitJob(t, cluster, "the job has a holder", func(j listedJob) bool { return j.Holder != "" })

		checkExitCode := func(want int, args ...string) {
			t.Helper()
			if got := r.start(t, append(args, "--cluster", cluster)...).wait(t); got != want {
				t.Errorf("exit code %d of %q, want %d", got, args, want)
			}
		}
		const backup = crontabName + "/backup"
		checkExitCode(0, "status", "--strict")
		checkExitCode(1, "status", "--strict", "--check", "unknown")
		checkExitCode(1, "cron", "stop", backup) // it has no run

		r.requestOf(t, cluster, "trigger", backup)
		eventually(t, "status --json", func() error {
			text, err := r.run(t, "status", "--json", "--cluster", cluster)
			if err != nil {
				return err
			}
			return hasFields(text, problemFields()...)
		})
		checkExitCode(0, "status")
		checkExitCode(0, "status", "--check", backup)
		checkExitCode(1, "status", "--strict")
		checkExitCode(1, "status", "--strict", "--check", crontabName)

		eventually(t, "cron list --json", func() error {
			text, err := r.run(t, "cron", "list", crontabName, "--json", "--cluster", cluster)
			if err != nil {
				return err
			}
			return hasFields(text, append(failureFields("jobs.last_failure."), "jobs.crontab string", "jobs.problem string")...)
		})
		eventually(t, "/api/state", func() error {
			text, err := get(addr, "/api/state", http.StatusOK)
			if err != nil {
				return err
			}
			return hasFields(text, append(problemFields(), "ids.problem_since string", "ids.problem_detail string", "ids.job.crontab string")...)
		})
		eventually(t, "the line of the job", func() error { return checkLineFields(t, r, cluster, addr) })
		eventually(t, "/metrics", func() error {
			return hasMetrics(addr, "highlander_problem gauge {id,kind,severity}", "highlander_cron_reload_failed gauge")
		})
		eventually(t, "--on-failure", func() error { return checkAlarm(r, alarm, backup) })

		eventually(t, "the failing job on the page", func() error {
			text, err := get(addr, "/api/state", http.StatusOK)
			if err != nil {
				return err
			}
			return hasFields(text, "ids.problem_output string", "ids.job_failing bool")
		})
		checkExitCode(0, "cron", "reset", crontabName)
		checkExitCode(1, "cron", "reset", backup) // nothing is left to acknowledge
		eventually(t, "the acknowledgement", func() error { return checkAcknowledgement(t, r, cluster, addr) })
	})
}

// checkAcknowledgement checks what is shown of a job whose failure "cron reset" has acknowledged.
func checkAcknowledgement(t *testing.T, r *release, cluster, addr string) error {
	_, strictErr := r.run(t, "status", "--strict", "--cluster", cluster)
	list, listErr := r.run(t, "cron", "list", "--json", "--cluster", cluster)
	state, stateErr := get(addr, "/api/state", http.StatusOK)
	fields := []string{"acknowledged_at string", "results.acknowledged bool"}
	return errors.Join(strictErr, listErr, stateErr,
		hasFields(list, withPrefix("jobs.", fields...)...),
		hasFields(state, withPrefix("ids.job.", fields...)...),
		hasMetrics(addr, "highlander_cron_acknowledged_timestamp_seconds gauge {id}"),
	)
}

// checkLineFields checks the fields of a line of a crontab that has failed.
func checkLineFields(t *testing.T, r *release, cluster, addr string) error {
	status, statusErr := r.run(t, "status", "--json", "--cluster", cluster)
	list, listErr := r.run(t, "cron", "list", "--json", "--cluster", cluster)
	state, stateErr := get(addr, "/api/state", http.StatusOK)
	source := func(prefix string) []string { return withPrefix(prefix, "line float64", "command string") }
	return errors.Join(statusErr, listErr, stateErr,
		hasFields(status, slices.Concat(source("problems."), source("ids."), []string{"news.bad bool"})...),
		hasFields(list, source("jobs.")...),
		hasFields(state, slices.Concat(source("problems."), source("ids.job."), []string{"ids.crontab.paused bool"})...),
	)
}

// problemFields returns the JSON fields that the status and the page have for a failed run.
func problemFields() []string {
	return append(failureFields("ids.failure."),
		"severity string", "headline string", "ids.problem string", "ids.severity string",
		"problems.kind string", "problems.severity string", "problems.subject string", "problems.count float64",
		"problems.since string", "problems.detail string", "problems.output string")
}

func failureFields(prefix string) []string {
	return withPrefix(prefix, "time string", "node string", "tick string", "error string", "exit_code float64",
		"output string", "in_row float64", "since string")
}

// checkAlarm checks the environment that the command of --on-failure or --notify has written to a file.
func checkAlarm(r *release, file, id string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	variables := strings.Split(string(text), "\n")
	if err := errors.Join(containsAll(variables, []string{"HIGHLANDER_SEVERITY=error"}), checkMessageAsJSON(string(text))); err != nil {
		return err
	}
	var names []string
	for _, variable := range variables {
		if name, value, _ := strings.Cut(variable, "="); value != "" {
			names = append(names, name)
		}
	}
	return errors.Join(
		containsAll(variables, withPrefix("HIGHLANDER_", "ID="+id, "PROBLEM=last run failed", "EXIT_CODE=7", "OUTPUT=disk full", "FAILURES=1")),
		containsAll(names, withPrefix("HIGHLANDER_", "MESSAGE", "NODE", "ERROR", "SINCE", "TICK")),
	)
}

// checkMessageAsJSON checks that in the output of env, HIGHLANDER_MESSAGE_JSON decodes to HIGHLANDER_MESSAGE.
func checkMessageAsJSON(environment string) error {
	_, rest, _ := strings.Cut(environment, "HIGHLANDER_MESSAGE_JSON=")
	quoted, _, _ := strings.Cut(rest, "\n")
	var message string
	if json.Unmarshal([]byte(quoted), &message) != nil || !strings.Contains(environment, "HIGHLANDER_MESSAGE="+message+"\n") {
		return fmt.Errorf("HIGHLANDER_MESSAGE_JSON is %q, which is not the message", quoted)
	}
	return nil
}

// The page and the command control runs that overlap.
func TestJobControlStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		cluster, ui := "gossip://"+servers.FreeAddr()+"?expect=1", servers.FreeAddr()
		r.start(t, "cron", "--id", jobID, "--cluster", cluster, "--schedule", leapDay, "--overlap", "--timeout", "1h", "--", "sleep", "1000")
		r.awaitJob(t, cluster, "the job has a holder", func(j listedJob) bool { return j.Holder != "" })
		r.start(t, "ui", "--cluster", cluster, "--http", ui, "--allow-job-control")
		eventually(t, "the page is served", func() error {
			_, err := get(ui, "/api/state", http.StatusOK)
			return err
		})

		control := func(action string, hasEffect func(listedJob) bool) {
			t.Helper()
			must(t, post(ui, "/api/job", url.Values{"id": {jobID}, "action": {action}}))
			r.awaitJob(t, cluster, action+" takes effect", hasEffect)
		}
		isRunning := func(j listedJob) bool { return j.Running != nil && j.Running.Attempts > 0 }
		control("pause", func(j listedJob) bool { return j.Paused })
		control("resume", func(j listedJob) bool { return !j.Paused })
		control("trigger", isRunning)
		control("trigger", func(j listedJob) bool { return isRunning(j) && len(j.Earlier) == 1 })

		text, err := r.run(t, "cron", "list", "--json", "--cluster", cluster)
		must(t, err)
		must(t, hasFields(text, withPrefix("jobs.earlier.", "tick string", "manual bool", "node string", "started string")...))
		must(t, hasFields(text, "jobs.running.timeout_ns float64"))
		awaitPageFields(t, ui, "ids.job.running.timeout_ns float64")

		control("stop", func(j listedJob) bool { return j.Counts.Interrupted == 2 })
		control("trigger", isRunning)
		r.request(t, cluster, "stop")
		r.awaitJob(t, cluster, "cron stop takes effect", func(j listedJob) bool { return j.Counts.Interrupted == 3 })
	})
}

// The page answers under the name of --allow-host, and its button acknowledges a failure.
func TestPageBehindAProxyStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		const allowed = "ops.example.com"
		cluster, ui := loneURL("a"), servers.FreeAddr()
		r.start(t, "cron", "--id", jobID, "--cluster", cluster, "--schedule", leapDay, "--", "false")
		r.awaitJob(t, cluster, "the job has a holder", func(j listedJob) bool { return j.isOn("a") })
		r.start(t, "ui", "--cluster", cluster, "--http", ui, "--allow-job-control", "--allow-host", allowed)
		r.request(t, cluster, "trigger")
		r.awaitFailure(t, cluster, "a")

		reset := func(host string, status int) error {
			form := url.Values{"id": {jobID}, "action": {"reset"}}
			request, err := http.NewRequest(http.MethodPost, "http://"+ui+"/api/job", strings.NewReader(form.Encode()))
			must(t, err)
			request.Host = host
			request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			_, err = readBody(response, status)
			return err
		}
		eventually(t, "another name is refused", func() error { return reset("other.example.com", http.StatusForbidden) })
		must(t, reset(allowed, http.StatusNoContent))
		r.awaitJob(t, cluster, "reset takes effect", func(j listedJob) bool { return !j.AcknowledgedAt.IsZero() })
	})
}

// The page of a release forgets an id whose only node has stopped.
func TestForgetButtonStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		cluster, ui := startCluster(t, "redis")[0], servers.FreeAddr()
		node := r.startNode(t, withName(cluster, "a"), t.TempDir())
		r.start(t, "ui", "--cluster", cluster, "--http", ui, "--allow-job-control")
		r.awaitStatus(t, cluster, "a holder", func(s listedStatus) bool { return s.isOn("a") })
		awaitPageFields(t, ui, "forgets bool")

		node.stop(t, syscall.SIGTERM)
		r.awaitStatus(t, cluster, "the id has no holder", func(s listedStatus) bool { return s.hasProblem("no holder") })
		awaitPageFields(t, ui, "ids.forget_command string")
		eventually(t, "POST /api/forget", func() error { return post(ui, "/api/forget", url.Values{"id": {jobID}}) })
		r.awaitStatus(t, cluster, "the id is forgotten", func(s listedStatus) bool { return len(s.IDs) == 0 })
	})
}
