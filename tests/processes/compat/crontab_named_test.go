//go:build unix

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// versionedCrontab has a line for each kind of edit; the argument is the number of the version.
// The command of "edited" changes, and with it the derived id. Its runs and those of "steady" print
// their ticks.
const versionedCrontab = `
# id: steady
@every 1s      echo steady $HIGHLANDER_TICK
@every 1s      echo edited $HIGHLANDER_TICK; : %[1]d

# id: paused
0 0 29 2 *     : paused

# id: renamed-%[1]d
0 0 29 2 *     : renamed

# id: only-in-%[1]d
0 %[1]d 29 2 * : only in %[1]d
`

// A published release deploys version 1 of a crontab, this checkout version 2, and the published
// release version 3.
func TestNamedCrontabCarriesOver(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, m *migration) {
		nodes := []*process{m.from.startCrontab(t, m.fromURL, fmt.Sprintf(versionedCrontab, 1))}
		m.from.awaitVersion(t, m.fromURL, "from", 1)
		for _, id := range []string{"paused", "renamed-1"} {
			m.from.requestOf(t, m.fromURL, "pause", crontabName+"/"+id)
			m.from.requestOf(t, m.fromURL, "trigger", crontabName+"/"+id)
		}
		m.from.awaitJobs(t, m.fromURL, "the triggered runs end", func(jobs []listedJob) bool {
			return line(jobs, "paused").Counts.Succeeded == 1 && line(jobs, "renamed-1").Counts.Succeeded == 1
		})
		awaitTicks(t, nodes[0])
		before := m.from.awaitVersion(t, m.fromURL, "from", 1)

		for i, name := range []string{"to", "back"} {
			version := i + 2
			node := m.replace(nodes[i], syscall.SIGTERM, func() *process {
				return m.to.startCrontab(t, m.toURL, fmt.Sprintf(versionedCrontab, version))
			})
			nodes = append(nodes, node)
			awaitTicks(t, node)
			after := m.to.awaitVersion(t, m.toURL, name, version)

			checkLineContinues(t, line(before, "steady"), line(after, "steady"))
			checkLineContinues(t, line(before, "paused"), line(after, "paused"))
			checkLineContinues(t, line(before, fmt.Sprint("renamed-", version-1)), line(after, fmt.Sprint("renamed-", version)))
			checkTicksAreCountedSince(t, line(before, "steady"), line(after, "steady"))
			before, m = after, m.back()
		}

		for _, keyword := range []string{"steady", "edited"} {
			var ticks []string
			for _, node := range nodes {
				ticks = append(ticks, node.reports(t, keyword)...)
			}
			checkTicksRanOnce(t, ticks)
		}
	})
}

// checkTicksAreCountedSince is checkTicksAreCounted for the time between two states. A line takes the
// ticks from when its crontab becomes active, which may be seconds before its own first deploy.
func checkTicksAreCountedSince(t *testing.T, before, after listedJob) {
	t.Helper()
	if counted, due := after.countedTicks()-before.countedTicks(), after.Last.Unix()-before.Last.Unix(); counted != due {
		t.Errorf("%d ticks are counted, but %d were due: the job was\n%+v\nand is now\n%+v", counted, due, before, after)
	}
}

// startCrontab starts a node that serves a named crontab.
func (r *release) startCrontab(t *testing.T, url, text string, flags ...string) *process {
	t.Helper()
	file := filepath.Join(t.TempDir(), "crontab")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return r.start(t, append([]string{"cron", "--id", crontabName, "--file", file, "--raw-output", "--cluster", url}, flags...)...)
}

func awaitTicks(t *testing.T, node *process) {
	t.Helper()
	node.awaitReports(t, "steady", 2)
	node.awaitReports(t, "edited", 2)
}

// awaitVersion waits until a node serves all jobs of a version of versionedCrontab, and the jobs of
// other versions are retired.
func (r *release) awaitVersion(t *testing.T, url, node string, version int) []listedJob {
	t.Helper()
	return r.awaitJobs(t, url, fmt.Sprintf("only version %d is listed", version), func(jobs []listedJob) bool {
		const lines = 5
		allOnNode := !slices.ContainsFunc(jobs, func(j listedJob) bool { return !j.isOn(node) || j.Crontab != crontabName })
		return len(jobs) == lines && allOnNode &&
			line(jobs, fmt.Sprint("renamed-", version)).ID != "" && line(jobs, fmt.Sprint("only-in-", version)).ID != ""
	})
}

// line returns the job of the named crontab that has an id comment, or the zero value.
func line(jobs []listedJob, id string) listedJob {
	for _, job := range jobs {
		if job.ID == crontabName+"/"+id {
			return job
		}
	}
	return listedJob{}
}

// checkLineContinues checks that a line has kept its pause and its history.
func checkLineContinues(t *testing.T, before, after listedJob) {
	t.Helper()
	if after.Paused != before.Paused || !after.Since.Equal(before.Since) || after.Counts.Succeeded < before.Counts.Succeeded {
		t.Errorf("the job was\n%+v\nand is now\n%+v", before, after)
	}
	checkResultsAreKept(t, before, after)
}
