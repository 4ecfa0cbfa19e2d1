//go:build unix

package compat

import (
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/cron"
)

func TestJobStateCarriesOver(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		first := m.from.startProgram(t, m.fromURL, "job")
		before := m.from.awaitJob(t, m.fromURL, "a failed and a successful run", func(j listedJob) bool {
			return j.Counts.Failed > 0 && j.Counts.Succeeded > 0
		})

		second := m.replace(first, syscall.SIGTERM, func() *process {
			if !m.embedded {
				letTicksPass(3) // no node runs, so the second one has to record missed ticks
			}
			return m.to.startProgram(t, m.toURL, "job")
		})
		second.awaitReports(t, "tick", 2)

		// A pause keeps the state still, so that the releases can be compared.
		m.to.request(t, m.toURL, "pause")
		isStill := func(j listedJob) bool { return j.Paused && j.Running == nil }
		after := m.to.awaitJob(t, m.toURL, "the last run ends", isStill)
		other := m.from.awaitJob(t, m.toURL, "the other release reads the state", isStill)
		if after.LastSuccess.IsZero() {
			t.Errorf("%s lists no last success", m.to.name)
		}
		other.RecoveredAt = after.RecoveredAt // the last release does not list it
		if !reflect.DeepEqual(other, after) {
			t.Errorf("%s lists\n%+v\nbut %s lists\n%+v", m.from.name, other, m.to.name, after)
		}

		if !after.Since.Equal(before.Since) {
			t.Errorf("the first deploy was at %v, and is now at %v", before.Since, after.Since)
		}
		if !m.embedded && after.Counts.Missed <= before.Counts.Missed {
			t.Errorf("the ticks between the two nodes are not recorded as missed: %+v", after.Counts)
		}
		checkTicksAreCounted(t, after)
		checkRunsAreCounted(t, after, slices.Concat(first.reports(t, "tick"), second.reports(t, "tick")))
		checkResultsAreKept(t, before, after)
	})
}

// checkRunsAreCounted compares the counts of a job with the ticks that its runs have reported.
func checkRunsAreCounted(t *testing.T, job listedJob, ticks []string) {
	t.Helper()
	checkTicksRanOnce(t, ticks)
	// An interrupted run may not have started.
	c, runs := job.Counts, int64(len(ticks))
	if ended := c.Succeeded + c.Failed; runs < ended || runs > ended+c.Interrupted {
		t.Errorf("%d runs have started, but the counts are %+v", runs, c)
	}
}

func checkTicksRanOnce(t *testing.T, ticks []string) {
	t.Helper()
	if !slices.IsSorted(ticks) || len(slices.Compact(slices.Clone(ticks))) != len(ticks) {
		t.Errorf("a tick ran twice or out of order: %q", ticks)
	}
}

func checkResultsAreKept(t *testing.T, before, after listedJob) {
	t.Helper()
	for _, result := range before.Results {
		isRun := result.Attempts > 0 // a series of other ticks may have grown
		displaced := len(after.Results) == cron.MaxResults && result.Tick.Before(after.Results[cron.MaxResults-1].Tick)
		if isRun && !displaced && !slices.Contains(after.Results, result) {
			t.Errorf("the result %+v is missing from %+v", result, after.Results)
		}
	}
}

func TestRunOfAKilledNodeIsRecorded(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", leapDay,
				"--timeout", "1h", "--drain", "1ms", "--", "sleep", "1000")
		}
		first := start(m.from, m.fromURL)
		m.from.awaitJob(t, m.fromURL, "the job has a holder", func(j listedJob) bool { return j.isOn("from") })
		m.to.request(t, m.fromURL, "trigger")
		run := m.from.awaitJob(t, m.fromURL, "the run starts", func(j listedJob) bool { return j.Running != nil }).Running
		m.to.awaitJob(t, m.fromURL, "the other release reads the time-out", func(j listedJob) bool {
			return j.Running != nil && j.Running.Timeout == time.Hour
		})

		m.replace(first, syscall.SIGKILL, func() *process { return start(m.to, m.toURL) })
		job := m.to.awaitJob(t, m.toURL, "the run is recorded", func(j listedJob) bool { return len(j.Results) > 0 })

		got, want := job.Results[0], *run
		want.Outcome, want.Error = cron.Interrupted, got.Error // the wording may change
		want.Timeout = 0                                       // only an active run shows it
		if got != want || job.Counts != (cron.Counts{Interrupted: 1, Triggered: 1}) {
			t.Errorf("the result is %+v with the counts %+v, want %+v", got, job.Counts, want)
		}
	})
}

func TestPauseCarriesOver(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", "@every 1s", "--", "true")
		}
		first := start(m.from, m.fromURL)
		m.from.awaitJob(t, m.fromURL, "the job has a holder", func(j listedJob) bool { return j.isOn("from") })
		m.from.request(t, m.fromURL, "pause")
		before := m.from.awaitJob(t, m.fromURL, "the last run ends", func(j listedJob) bool { return j.Running == nil })

		m.replace(first, syscall.SIGTERM, func() *process { return start(m.to, m.toURL) })
		m.to.awaitJob(t, m.toURL, "a take-over", func(j listedJob) bool { return j.isOn("to") })

		// By the end of a triggered run, the new holder has dealt with the tick that was due before.
		letTicksPass(1)
		m.from.request(t, m.toURL, "trigger")
		paused := m.to.awaitJob(t, m.toURL, "the triggered run ends", func(j listedJob) bool { return j.Counts.Triggered > 0 })
		if !paused.Paused || !paused.Last.Equal(before.Last) || paused.Counts.Ticks() != before.Counts.Ticks() {
			t.Fatalf("the pause has not held: the job was\n%+v\nand is now\n%+v", before, paused)
		}

		m.to.request(t, m.toURL, "resume")
		resumed := m.to.awaitJob(t, m.toURL, "a tick runs again", func(j listedJob) bool {
			run, _ := j.LastRun()
			return !run.Manual && strings.HasPrefix(run.Node, "to#")
		})
		if resumed.Paused || resumed.Counts.Paused == 0 {
			t.Errorf("the pause has not ended, or its ticks are not counted: %+v", resumed)
		}
		checkTicksAreCounted(t, resumed)
	})
}
