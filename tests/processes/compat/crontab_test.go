//go:build unix

package compat

import (
	"os"
	"path/filepath"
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
	forEachStored(t, v02, func(t *testing.T, old *release) {
		if jobs := len(strings.Split(checkSameTicks(t, old, crontabFile), "\n")); jobs != crontabJobs {
			t.Errorf("%s finds %d jobs, want %d", old.name, jobs, crontabJobs)
		}
	})
}

func TestCrontabSyntaxOf03Stays(t *testing.T) {
	forEachStored(t, v03, func(t *testing.T, old *release) {
		checkSameTicks(t, old, crontabFile, "--id", crontabName)
		checkSameTicks(t, old, "testdata/crontab-0.3", "--id", crontabName, "-n", "3")
		checkSameTicks(t, old, "testdata/crontab-system")
	})
}

// These lines resemble what newer releases read differently: a user column, seven fields, a job
// after a variable, and flags in a comment.
func TestCrontabsThatResembleNewerSyntaxStay(t *testing.T) {
	forEachStored(t, v02, func(t *testing.T, old *release) {
		file := filepath.Join(t.TempDir(), "etc", "cron.d", "shop")
		must(t, os.MkdirAll(filepath.Dir(file), 0o755))
		for _, text := range []string{
			"@daily ./a &\n@hourly nohup ./b >/dev/null 2>&1 &\n@weekly ./a\n@daily ./c & ./d # &",
			"HOME=/\n1 2 3 4 5 7z a x\n1 2 3 4 5 2to3 * -w\n1 2 3 4 5 */job.sh 2027 x\n1 2 3 4 5 2>&1 ./a",
			"WHEN=0 0 5 * * *\nIDS=1 2 3 4 5 6 x\nJOB=\"x 0 5 * * * ./a\"\n@daily ./a\nIDS=2\n@daily ./a",
			"# highlander: runs this file\n@daily ./a\n# highlander: --overlap\n@daily ./b",
			"# id: a\n# @reboot ./a\n@daily ./b\n# id: c\n# 0/15 * * * * ./c\n@daily ./d\n# id: e\n# 0 2 L * * ./e\n@daily ./f",
			"# id: a\n# 0 0 * jul wed\n@daily ./b\n# id: c\n# */10 * * * * * * ./c\n@daily ./d\n# id: e\n# 0 30 2 * * * * ./e\n@daily ./f",
			"@daily sh /srv/a.sh",
			"@daily no-such-program sweep",
			"@daily no-such-program /no/such/file &",
		} {
			must(t, os.WriteFile(file, []byte(text), 0o644))
			checkSameTicks(t, old, file)
		}
	})
}

// checkSameTicks compares the ids and ticks of a crontab with those in an old release, and returns them.
func checkSameTicks(t *testing.T, old *release, file string, flags ...string) string {
	t.Helper()
	next := func(r *release) string {
		args := []string{"cron", "next", "--file", r.acceptedCrontab(t, file, flags...), "--after", "2027-01-01T00:00:00Z", "-n", "1"}
		text, err := r.run(t, append(args, flags...)...)
		must(t, err)
		return text
	}

	got, want := next(current), next(old)
	if got != want {
		t.Errorf("the ticks and ids are\n%s\nbut in %s they are\n%s", got, old.name, want)
	}
	return want
}

func TestCrontabJobsCarryOver(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--file", r.acceptedCrontab(t, crontabFile), "--cluster", url)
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
