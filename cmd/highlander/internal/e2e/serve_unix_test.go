//go:build unix

package e2e

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/test/suite"
)

// startWorker starts highlander serve with a script as the command.
func startWorker(t *testing.T, url, script string, flags ...string) *process {
	t.Helper()
	p := prepareWorker(t, url, script, flags...)
	p.start()
	return p
}

func prepareWorker(t *testing.T, url, script string, flags ...string) *process {
	t.Helper()
	args := append([]string{"serve", "--id", "hello", "--cluster", url}, flags...)
	return prepare(t, append(args, "--", "sh", "-c", script)...)
}

func hasFailure(id highlander.IDStatus) bool { return id.Failure != nil }

func TestWorkerThatExitsWithZeroAtOnceIsACrashLoopWithItsOutput(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	d := deployEmbedded(t)
	message := filepath.Join(t.TempDir(), "message")
	worker := startWorker(t, d.url("a"), `echo "cannot reach postgres://app:$((6*7))@db" >&2`, "--on-failure", `echo "$HIGHLANDER_MESSAGE" >`+message)
	worker.stderr.has("cannot reach postgres://app:42@db")
	worker.stderr.has("pause=")
	worker.stderr.has("--on-failure has run")

	const reason = "the command exited with code 0 within 10s of its start; it must stay in the foreground\n"
	status := d.awaitStatus("a", 1, "hello: crash loop", reason+"  | cannot reach postgres://app:")
	sent, err := os.ReadFile(message)
	must(t, err)
	mustContain(t, string(sent), "hello: crash loop on a: "+reason+"cannot reach postgres://app:")
	if both := status + string(sent); strings.Contains(both, ":42@") || strings.Count(both, "cannot reach") != 2 {
		t.Errorf("there is a password, or the output of earlier runs:\n%s", both)
	}

	worker.signal(syscall.SIGTERM)
	worker.await(worker.ended, "highlander to end")
}

func TestOutputOfACommandIsStoredUnlessItIsPrivate(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{"serve": "reason", "serve --private-output": "", "run": "", "run --private-output=false": "reason"} {
		t.Run(strings.ReplaceAll(line, "=", " "), func(t *testing.T) {
			t.Parallel()
			d := deployEmbedded(t)
			start(t, append(strings.Fields(line), "--id", "hello", "--cluster", d.url("a"), "--backoff", "1m", "--", "sh", "-c", "echo reason; exit 3")...).stdout.next("reason")
			if f := d.awaitID("a", "a failure", hasFailure).Failure; f.Output != want || f.ExitCode != 3 {
				t.Errorf("the failure is %+v", *f)
			}
		})
	}
}

func TestUnhealthyWorkerShowsItsOutput(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	hangs := filepath.Join(t.TempDir(), "hangs")
	script := "echo waiting for a lock; touch " + hangs + idle
	startWorker(t, d.url("a"), script, "--health-cmd", "test ! -e "+hangs, "--health-interval", "100ms", "--health-retries", "1")
	d.awaitID("a", "the output", func(id highlander.IDStatus) bool {
		return hasFailure(id) && strings.HasPrefix(id.Failure.Error, "unhealthy") && id.Failure.Output == "waiting for a lock"
	})
}

func TestWorkerIsHandedOverWhileItsOutputIsNotRead(t *testing.T) {
	t.Parallel()
	first, second := patientPair(t)
	fifo := filepath.Join(t.TempDir(), "output")
	must(t, syscall.Mkfifo(fifo, 0o600))
	holder := prepareWorker(t, first, "yes & echo flooding >&2; wait").inShell(`exec "$@" 1<>` + fifo)
	holder.start()
	holder.stderr.next("flooding")
	standby := startWorker(t, second, forever)
	standby.stderr.next("another node holds the id")

	holder.signal(syscall.SIGTERM)
	standby.stdout.next("hello runs on")
	holder.exits(128 + 15)
}

func TestLastWordsOfAWorkerArePassedOn(t *testing.T) {
	t.Parallel()
	worker := startWorker(t, patientAlone, "trap 'seq 50000; exit 0' TERM; echo up"+idle)
	worker.stdout.next("up")
	worker.signal(syscall.SIGTERM)
	worker.exits(0)
	if got := worker.stdout.count("\n"); got != 1+50000 {
		t.Errorf("the output has %d lines", got)
	}
}

func TestUsageErrorsOfServeFitServe(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"serve true":                   "as in: highlander serve --id ID -- COMMAND",
		"serve --id x":                 "as in: highlander serve --id ID -- COMMAND",
		"serve --id x true --cluster=": "as in: highlander serve --id ID --cluster URL -- COMMAND",

		"serve --id x --revision a --restart no true":     "not for --restart no; leave out one of the two flags",
		"serve --id x --revision a --when-done hold true": "not for --when-done hold; leave out one of the two flags",
	} {
		if code, _, stderr := execute(t, strings.Fields(line)...); code != 2 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %q", line, code, stderr)
		}
	}
}

func TestServeHoldsTheIDOfACommandThatIsDone(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	startWorker(t, d.url("a"), "true", "--when-done", "hold")
	d.awaitID("a", "the command to be done", func(id highlander.IDStatus) bool {
		return id.State == highlander.IDFinished && id.Holder.Node != "" && id.Failure == nil
	})
}

func TestFailureKeepsTheEndOfASeparateStandardError(t *testing.T) {
	t.Parallel()
	const script = "echo reason >&2; seq 50000; exit 1"
	for name, args := range map[string][]string{
		"serve":      {"serve", "--id", "hello", "--", "sh", "-c", script},
		"single job": {"cron", "--id", "hello", "--schedule", "@every 1s", "--", "sh", "-c", script},
		"raw output": {"cron", "--raw-output", "--file", writeFile(t, "crontab", "# id: hello\n@every 1s "+script+"\n", 0o600)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := deployEmbedded(t)
			p := prepare(t, slices.Insert(args, 1, "--cluster", d.url("a"))...).inShell(`exec "$@" >/dev/null`)
			p.start()
			p.stderr.has("reason")
			if got := d.awaitID("a", "a failure", hasFailure).Failure.Output; !strings.HasSuffix(got, "\n50000\nreason") {
				t.Errorf("the output is %q", got)
			}
		})
	}
}

// startUnread runs a command that succeeds, and whose 20,000 lines are more than a pipe holds. It
// returns the pipe when the command has ended.
func startUnread(t *testing.T, flags ...string) (*process, *os.File) {
	t.Helper()
	fifo := filepath.Join(t.TempDir(), "output")
	must(t, syscall.Mkfifo(fifo, 0o600))
	p := prepareWorker(t, patientAlone, "seq 20000", append(flags, "--restart", "no")...).inShell(`exec "$@" >` + fifo)
	p.start()
	output, err := os.Open(fifo)
	must(t, err)
	t.Cleanup(func() { _ = output.Close() })
	p.stderr.next("command ended")
	return p, output
}

func TestOutputOfACommandThatHasEndedWaitsForItsReader(t *testing.T) {
	t.Parallel()
	p, output := startUnread(t)
	select {
	case <-p.ended:
	case <-time.After(2 * async.FlushTime): // the reader pauses
	}
	text, err := io.ReadAll(output)
	must(t, err)
	if got := strings.Count(string(text), "\n"); got != 20000 {
		t.Errorf("the output has %d lines", got)
	}
	p.exits(0)
}

func TestSignalEndsTheWaitForTheReader(t *testing.T) {
	t.Parallel()
	p, _ := startUnread(t, "--stop-exit-code", "9")
	p.signal(syscall.SIGTERM)
	p.stderr.next("dropping the rest of the command's output")
	p.exits(9)
}
