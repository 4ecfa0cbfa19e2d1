//go:build unix

package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"highlander/cron"
	"highlander/internal/ops/problems"
)

func TestOnFailureRunsOnceInTheClusterForEachFailedRun(t *testing.T) {
	post := postOfTheManual(t)

	onEachDeployment(t, func(t *testing.T, d *deployment) {
		messages := newOutput(t, "the webhook")
		webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			messages.add(string(body), false)
		}))
		defer webhook.Close()

		args := []string{
			"--id", "@report", "--schedule", "@every 1s", "--on-failure", post + webhook.URL,
			"--", "sh", "-c", `echo "$HIGHLANDER_TICK \$(touch x)"; exit 3`,
		}
		a := d.startCron("a", args...)
		d.awaitJobs("a", 1, "the job", anyJob)
		b := d.startCron("b", args...)
		messages.has("@report: last run failed on a: the command exited with code 3\n", "$(touch x)")
		messages.has("on b: ") // the job has left a
		a.stderr.has("ticks in a row have failed on this host")

		start(t, "cron", "pause", "@report", "--cluster", d.url("a")).exits(0)
		job := d.awaitJobs("a", 1, "the last run", func(job cron.Status) bool { return job.Paused && job.Running == nil })[0]
		for _, p := range []*process{a, b} {
			p.signal(syscall.SIGTERM)
			p.exits(0)
		}

		ticks := regexp.MustCompile(`--tick \S+Z`).FindAllString(messages.all(), -1)
		slices.Sort(ticks)
		if want := int(job.Counts.Failed); len(ticks) != want || len(slices.Compact(ticks)) != want {
			t.Errorf("%d runs have failed, and the messages are:\n%s", want, messages.all())
		}
	})
}

func TestOnFailureThatHangsDelaysNoLease(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	dir := t.TempDir()
	hook := `echo "$HIGHLANDER_PROBLEM" >` + dir + `/began; until test -e ` + dir + `/end; do sleep 0.1; done`
	a := startNode(t, d.url("a"), "until test -e "+dir+"/fail; do sleep 0.1; done; exit 5", "--restart", "no", "--on-failure", hook)
	a.stderr.next("child started")
	b := startNode(t, d.url("b"), forever)
	d.awaitNext("b")

	must(t, os.WriteFile(filepath.Join(dir, "fail"), nil, 0o600))
	b.stdout.next("hello runs on")
	if a.stderr.count("--on-failure has") > 0 {
		t.Error("the id has moved only after --on-failure")
	}

	must(t, os.WriteFile(filepath.Join(dir, "end"), nil, 0o600))
	a.exits(5)
	if text, _ := os.ReadFile(filepath.Join(dir, "began")); string(text) != "failed\n" {
		t.Errorf("HIGHLANDER_PROBLEM is %q", text)
	}
}

func TestOnFailureCallsTheRestartsOfAnUnhealthyCommandACrashLoop(t *testing.T) {
	t.Parallel()
	node := startNode(t, deployEmbedded(t).url("a"), forever, "--restart", "no", "--on-failure", "true", "--backoff", "1s",
		"--health-cmd", "false", "--health-interval", "100ms", "--health-retries", "1", "--health-start-period", "0s")
	mustContain(t, node.stderr.next("--on-failure has run"), `problem="crash loop"`)
}

func TestOnFailureTellsOfAChildThatKillsItsNodes(t *testing.T) {
	t.Parallel()
	d := deployOnRedis(t, "ttl=1m&")
	alarms := filepath.Join(t.TempDir(), "alarms")
	hook := `echo "$HIGHLANDER_MESSAGE" >>` + alarms
	for deaths := 0; deaths <= 4; deaths++ {
		node := startNode(t, d.url("a"), forever, "--on-failure", hook)
		node.stdout.next("hello runs on")
		if deaths == 3 {
			node.stderr.next("--on-failure has run")
			d.awaitProblem("a", "hello", problems.CrashLoop)
		}
		if deaths < 4 {
			node.signal(syscall.SIGKILL)
			node.exits(-1)
		} else {
			node.signal(syscall.SIGTERM)
			node.await(node.ended, "the node to end")
		}
	}

	if text, _ := os.ReadFile(alarms); string(text) != "hello: crash loop on a: its holders die or freeze, one after the other\n" {
		t.Errorf("--on-failure has written %q", text)
	}
}

func TestOnFailureIsKilledAtASecondSignal(t *testing.T) {
	t.Parallel()
	node := startNode(t, deployEmbedded(t).url("a"), "exit 5", "--restart", "no", "--on-failure", "sleep 1000")
	node.stderr.next("lease released")
	node.signalTwice(syscall.SIGTERM)
	node.stderr.has("--on-failure has failed", "the second signal")
}
