//go:build unix

package compat

import (
	"slices"
	"strings"
	"syscall"
	"testing"
)

const (
	crontabFile = "testdata/crontab"
	crontabJobs = 17
)

func TestCrontabIDsAndTicksStay(t *testing.T) {
	forEachPublished(t, v02, func(t *testing.T, old *release) {
		next := func(r *release) string {
			text, err := r.run(t, "cron", "next", "--file", crontabFile, "--after", "2027-01-01T00:00:00Z", "-n", "1")
			must(t, err)
			return text
		}
		got, want := next(current), next(old)
		if jobs := len(strings.Split(want, "\n")); jobs != crontabJobs {
			t.Errorf("%s finds %d jobs, want %d", old.name, jobs, crontabJobs)
		}
		if got != want {
			t.Errorf("the ticks and ids are\n%s\nbut in %s they are\n%s", got, old.name, want)
		}
	})
}

func TestCrontabJobsCarryOver(t *testing.T) {
	forEachMigration(t, v02, func(t *testing.T, m *migration) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--file", crontabFile, "--cluster", url)
		}
		allOn := func(name string) func([]listedJob) bool {
			return func(jobs []listedJob) bool {
				return len(slices.DeleteFunc(slices.Clone(jobs), func(j listedJob) bool { return !j.isOn(name) })) == crontabJobs
			}
		}

		first := start(m.from, m.fromURL)
		before := m.from.awaitJobs(t, m.fromURL, "all jobs start", allOn("from"))
		m.replace(first, syscall.SIGTERM, func() *process { return start(m.to, m.toURL) })
		after := m.to.awaitJobs(t, m.toURL, "all jobs are taken over", allOn("to"))

		for _, job := range after {
			if !slices.ContainsFunc(before, func(b listedJob) bool { return b.ID == job.ID && b.Since.Equal(job.Since) }) {
				t.Errorf("%s is a new job in %s", job.ID, m.to.name)
			}
		}
	})
}
