//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli/statusview"
	"highlander/cron"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// awaitProblem waits until an id has a problem of a kind, or none if that is empty.
func (d *deployment) awaitProblem(host, id string, kind problems.Kind) {
	d.t.Helper()
	d.await(host, fmt.Sprintf("the problem %q", kind), func(ids []highlander.IDStatus) bool {
		problem, _ := problems.Assess(highlander.Report{IDs: ids}, time.Now()).ProblemOf(id)
		return len(ids) > 0 && problem.Kind == kind
	})
}

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func TestFailureOfAJobIsAProblemAndOutlastsItsResult(t *testing.T) {
	suite.Quick(t)
	onEachDeployment(t, func(t *testing.T, d *deployment) {
		repaired := filepath.Join(t.TempDir(), "repaired")
		script := `test -e "$0" && exit; echo reading; printf '\033[31mno <paper>\033[0m\a\n' >&2; exit 3`
		node := d.startCron("a", "--id", "report", "--schedule", "@every 1s", "--", "sh", "-c", script, repaired)
		d.awaitID("a", "two failures", func(id highlander.IDStatus) bool { return id.Failure != nil && id.Failure.InRow >= 2 })
		node.stdout.has("reading")
		node.stderr.has("no <paper>")

		const failure = "on a: the command exited with code 3\n"
		d.awaitStatus("a", 1, "Work is not being done (report: last run failed).", "runs in a row, the last "+failure, "  | reading\n", "  | no <paper>\n")

		must(t, os.WriteFile(repaired, nil, 0o600))
		d.awaitJobs("a", 1, "ten runs that succeed", func(job cron.Status) bool { return job.Counts.Succeeded >= cron.MaxResults })
		d.awaitStatus("a", 0, "LAST FAILURES\n", "report "+failure+"\n")

		var v statusview.View
		must(t, json.Unmarshal([]byte(awaitOutput(t, d.statusArgs("a", "--json"), 0)), &v))
		if f := v.IDs[0].Failure; f.ExitCode != 3 || !strings.Contains(f.Output, "no <paper>") || f.InRow != 0 || v.Severity != problems.Warning {
			t.Errorf("the severity is %s, and the failure %+v", v.Severity, *f)
		}
	})
}

func TestOutputOfAJobCanStayOutOfTheCluster(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	crontab := writeFile(t, "crontab", "# id: a\n# highlander: --private-output\n@every 1s echo secret; false\n", 0o600)
	d.startCron("a", "--file", crontab).stderr.has("line=secret")
	id := d.awaitID("a", "a failure", func(id highlander.IDStatus) bool { return id.Failure != nil })
	if id.Failure.Output != "" {
		t.Errorf("the cluster has the output %q", id.Failure.Output)
	}
}

func TestRunThatHangsIsAProblem(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	d := deployEmbedded(t)
	d.startCron("a", "--id", "sync", "--schedule", "@every 1s", "--drain", "0s", "--", "sleep", "1000")
	d.awaitProblem("a", "sync", problems.RunHangs)
	d.awaitStatus("a", 1, "sync: run hangs since ", "on a; ticks skipped for it: ")
	awaitOutput(t, d.statusArgs("a", "--check", "sync"), 1, "sync: held by a#", "; run hangs since ")
}

func TestOverlappingRunsThatHangAreAProblem(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	broken := filepath.Join(t.TempDir(), "broken")
	d.startCron("a", "--id", "sync", "--schedule", "@every 1s", "--overlap", "--drain", "0s", "--", "sh", "-c", `test ! -e "$0" || sleep 1000`, broken)
	d.awaitJobs("a", 1, "a run that succeeds", func(job cron.Status) bool { return job.Counts.Succeeded > 0 })

	must(t, os.WriteFile(broken, nil, 0o600))
	d.await("a", "the pile of runs", func(ids []highlander.IDStatus) bool {
		problem, _ := problems.Assess(highlander.Report{IDs: ids}, time.Now()).ProblemOf("sync")
		return strings.Contains(problem.Detail, "on a; no run has ended since")
	})
	d.awaitStatus("a", 1, "sync: run hangs since ")
}

func TestCrontabThatCannotBeReloadedIsAProblem(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	crontab := writeFile(t, "crontab", "@yearly true\n", 0o600)
	d.startCron("a", "--id", "shop", "--file", crontab)
	d.awaitProblem("a", "shop", problems.NoStandby)

	must(t, os.WriteFile(crontab, []byte("@yearly true\n61 * * * * new\n* 25 * * * other\n"), 0o600))
	d.awaitProblem("a", "shop", problems.Stuck)
	d.awaitStatus("a", 1, "still in use (shop: stuck).", "shop: stuck since ", "the crontab was not reloaded", "line 2: ", "61", "(and 1 more)\n")

	must(t, os.WriteFile(crontab, []byte("@yearly true\n"), 0o600))
	d.awaitProblem("a", "shop", problems.NoStandby)
}

func TestCheckOfACrontabCoversItsJobs(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	crontab := writeFile(t, "crontab", "# id: sync\n# highlander: --timeout 10s\n@reboot sleep 1000 &\n", 0o600)
	node := d.startCron("a", "--id", "shop", "--file", crontab, "--on-failure", "true")
	node.stderr.next("--on-failure has run")
	d.await("a", "the failure", func(ids []highlander.IDStatus) bool { return len(ids) == 2 && ids[1].Failure != nil })
	awaitOutput(t, d.statusArgs("a", "--check", "shop"), 1, "shop: held by a#", "; shop/sync: last run failed", "timed-out: its background processes were stopped")
}

// Each process gives up after one failure, as under systemd without --backoff.
func TestCrashLoopIsOneSeriesAcrossProcesses(t *testing.T) {
	suite.Quick(t)
	onEachDeployment(t, func(t *testing.T, d *deployment) {
		d.startCron("keeper", "--id", "other", "--schedule", "@yearly", "--", "true")
		d.awaitProblem("keeper", "other", problems.NoStandby)

		alarms := filepath.Join(t.TempDir(), "alarms")
		hook := `echo "$HIGHLANDER_PROBLEM $HIGHLANDER_EXIT_CODE $HIGHLANDER_FAILURES" >>` + alarms
		var first *highlander.Failure
		for i := 1; i <= 4; i++ {
			startNode(t, d.url("a"), "exit 37", "--max-restarts", "0", "--on-failure", hook).exits(37)
			ids := d.await("keeper", "the failure", func(ids []highlander.IDStatus) bool {
				return len(ids) == 2 && ids[0].Failure != nil && ids[0].Failure.InRow == i
			})
			if i == 1 {
				first = ids[0].Failure
			}
		}

		since := problems.Time(first.Time)
		d.awaitStatus("keeper", 1, "hello: crash loop since "+since+", failed 4 times in a row", "the command exited with code 37")
		if text, _ := os.ReadFile(alarms); string(text) != "crash loop 37 3\n" {
			t.Errorf("--on-failure has written %q", text)
		}
	})
}

func TestOutageOfTheServerIsNamedAsTheCause(t *testing.T) {
	t.Parallel()
	d := deployOnRedis(t, "ttl=4s&")
	holder := startNode(t, d.url("a"), forever, "--shutdown", "1s")
	holder.stdout.next("hello runs on")
	startNode(t, d.url("b"), forever, "--shutdown", "1s")
	d.awaitNext("b")

	began := time.Now()
	must(t, d.server.Freeze())
	holder.stderr.next("child stopped")
	stopped := time.Now()
	holder.stderr.next("waiting for the lease")
	must(t, d.server.Thaw())

	d.awaitID("b", "the end in the history", func(id highlander.IDStatus) bool {
		for _, end := range id.History {
			isOfOutage := end.Time.After(began) && end.Time.Before(stopped.Add(time.Minute))
			if isOfOutage && end.Reason == highlander.ReasonDisconnected && id.Holder.Node != "" {
				return true
			}
		}
		return false
	})
	d.awaitStatus("b", 0, "could not reach the server")
}

func TestNodesPublishTheirKindOfWork(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d := deployEmbedded(t)
	for i, node := range []struct {
		want string
		args []string
	}{
		{"serve", []string{"serve", "--", "sleep", "600"}},
		{"serve", []string{"run", "--restart", "always", "--", "true"}},
		{"run", []string{"run", "--", "true"}},
		{"elect", []string{"elect", "--http", "127.0.0.1:0"}},
		{"cron-job", []string{"cron", "--schedule", "@daily", "--", "true"}},
		{"crontab", []string{"cron", "--file", writeFile(t, "crontab", "@daily true\n", 0o600)}},
	} {
		host := fmt.Sprint("h", i)
		start(t, slices.Insert(node.args, 1, "--id", "shop", "--cluster", d.url(host))...)
		d.awaitID(host, "a holder", func(id highlander.IDStatus) bool { return id.Holder.Node != "" })
		eventually(t, func() error {
			report, err := d.inspect(host)
			if err != nil || len(report.Members) <= i || !strings.Contains(report.Members[i].Hint, "work="+node.want+"&for=8d9001d32c6a703d") {
				return fmt.Errorf("after %q, the members are %+v, error %v", node.args, report.Members, err)
			}
			return nil
		})
	}
}

func TestWorkerBesideACrontabWithItsIDIsAnError(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d := deployEmbedded(t)
	start(t, "serve", "--id", "shop", "--cluster", d.url("a"), "--", "sleep", "600")
	d.awaitID("a", "a holder", func(id highlander.IDStatus) bool { return id.Holder.Node != "" })
	sameHost := strings.Replace(d.url("b"), "name=b", "name=a", 1)
	start(t, "cron", "--id", "shop", "--cluster", sameHost, "--file", writeFile(t, "crontab", "@daily true\n", 0o600))
	d.awaitStatus("a", 1, "shop: id is shared", "by crontab (a) and serve (a)")
}
