//go:build unix

package compat

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander/cron"
)

// A trigger waits behind --max-runs when its node stops, and the next holder runs it once.
func TestQueuedTriggerCarriesOver(t *testing.T) {
	const crontab = "# id: busy\n" + leapDay + " echo busy started; exec sleep 1000\n" +
		"# id: waiting\n" + leapDay + " echo waiting started\n"

	forEachPublished(t, func(t *testing.T, old *release) {
		test := func(t *testing.T, from, to *release) {
			m := newMigration(t, "redis", from, to)
			first := from.startCrontab(t, m.fromURL, crontab, "--max-runs", "1", "--drain", "1ms")
			from.awaitLines(t, m.fromURL, "from", "2", "4")
			from.requestOf(t, m.fromURL, "trigger", crontabName+"/busy")
			first.awaitReports(t, "busy", 1)
			from.requestOf(t, m.fromURL, "trigger", crontabName+"/waiting")
			to.awaitJobs(t, m.fromURL, "the run is queued", func(jobs []listedJob) bool { return line(jobs, "waiting").Queued })

			second := m.replace(first, syscall.SIGTERM, func() *process { return to.startCrontab(t, m.toURL, crontab) })
			job := line(to.awaitJobs(t, m.toURL, "the queued run ends", func(jobs []listedJob) bool {
				return len(line(jobs, "waiting").Results) > 0
			}), "waiting")
			second.stop(t, syscall.SIGTERM) // its output is now complete

			run := job.Results[0]
			if job.Counts != (cron.Counts{Succeeded: 1, Triggered: 1}) || run.Attempts != 1 || !strings.HasPrefix(run.Node, "to#") {
				t.Errorf("the job is %+v, want one triggered run that has succeeded on the second node", job)
			}
			if runs := slices.Concat(first.reports(t, "waiting"), second.reports(t, "waiting")); len(runs) != 1 {
				t.Errorf("the command has run %d times, want once", len(runs))
			}
		}

		runBothWays(t, old, test)
	})
}
