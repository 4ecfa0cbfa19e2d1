//go:build unix

package compat

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
)

// The next holder has to pause a line that its predecessor did not know.
func TestPauseOfACrontabCarriesOver(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m := newMigration(t, "embedded", from, to)
		const text = leapDay + " echo kept\n"
		first := from.startCrontab(t, m.fromURL, text)
		from.awaitJob(t, m.fromURL, "the job has a holder", func(j listedJob) bool { return j.isOn("from") })
		to.requestOf(t, m.fromURL, "pause", crontabName)

		m.replace(first, syscall.SIGTERM, func() *process { return to.startCrontab(t, m.toURL, text+leapDay+" echo added\n") })
		to.awaitLines(t, m.toURL, "to", "1 paused", "2 paused")
		list, err := to.run(t, "cron", "list", "--json", "--cluster", m.toURL)
		must(t, err)
		must(t, hasFields(list, withPrefix("crontab_problems.", "kind string", "severity string", "subject string")...))

		from.requestOf(t, m.toURL, "resume", crontabName)
		to.awaitLines(t, m.toURL, "to", "1", "2")
	})
}

// Two lines of one schedule are edited and swapped, so only the stored digests of their words tell
// which became which.
func TestEditedLineKeepsItsPause(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m := newMigration(t, "embedded", from, to)
		const invoices, backup = leapDay + " echo send the invoices", leapDay + " echo back up all files"
		first := from.startCrontab(t, m.fromURL, invoices+"\n"+backup+"\n")
		jobs := from.awaitLines(t, m.fromURL, "from", "1", "2")
		from.requestOf(t, m.fromURL, "pause", jobs[0].ID)

		m.replace(first, syscall.SIGTERM, func() *process { return to.startCrontab(t, m.toURL, backup+" -v\n"+invoices+" -v\n") })
		to.awaitLines(t, m.toURL, "to", "1", "2 paused")
	})
}

// awaitLines waits until a node holds exactly the given lines, each "NUMBER" or "NUMBER paused". It
// returns their jobs in the order of the file.
func (r *release) awaitLines(t *testing.T, url, node string, want ...string) []listedJob {
	t.Helper()
	return r.awaitJobs(t, url, fmt.Sprintf("the lines are %q", want), func(jobs []listedJob) bool {
		slices.SortFunc(jobs, func(a, b listedJob) int { return a.Line - b.Line })
		return slices.EqualFunc(jobs, want, func(j listedJob, want string) bool {
			got := fmt.Sprint(j.Line)
			if j.Paused {
				got += " paused"
			}
			return j.isOn(node) && got == want
		})
	})
}

func TestCopiesOfACrontabAreCompared(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		text, err := os.ReadFile(crontabFile)
		must(t, err)
		m := newMigration(t, "embedded", from, to)
		from.startCrontab(t, m.fromURL, string(text))
		from.awaitStatus(t, m.fromURL, "a holder", func(s listedStatus) bool { return s.isOn("from") })

		same := to.startCrontab(t, m.toURL, string(text))
		if s := from.awaitStatus(t, m.fromURL, "a standby", listedStatus.hasStandby); s.hasProblem("copies differ") {
			t.Errorf("equal copies have different digests: %s", s.text)
		}
		same.stop(t, syscall.SIGTERM)

		to.startCrontab(t, m.successorURL("other"), leapDay+" true\n")
		from.awaitStatus(t, m.fromURL, "another copy", func(s listedStatus) bool { return s.hasProblem("copies differ") })
	})
}
