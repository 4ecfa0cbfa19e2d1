//go:build unix

package e2e

import (
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/sys/lifefile"
	"highlander/internal/test/suite"
)

// The old node has no revision, as in the first rollout with the flag. That also spares its trial.
// The good revision exits with 0 after each batch.
func TestBadRevisionGivesTheWorkBackAndAGoodOneBecomesReady(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	const works = "echo working; exec sleep 1000"
	old := startWorker(t, d.url("a"), works)
	old.stdout.next("working")

	bad := startWorker(t, d.url("b"), "echo no such table >&2; exit 3", "--revision", "r2", "--http", "127.0.0.1:0")
	old.stdout.next("working")
	d.awaitStatus("a", 0, "hello: bad revision, r2 failed on b", "code 3\n  | no such table", "r2 (failed)")
	mustContain(t, readinessOf(t, bad), "503", "revision r2 has")
	bad.signal(syscall.SIGTERM)
	bad.exits(0)

	good := startWorker(t, d.url("c"), "echo working; sleep 4", "--revision", "r3", "--http", "127.0.0.1:0")
	good.stdout.next("working")
	good.stderr.has("the revision has passed")
	mustContain(t, readinessOf(t, good), "200")
	awaitOutput(t, d.statusArgs("a", "--json"), 0, `"revision":{"name":"r3","state":"passed"}`)
}

func TestRevisionThatKillsItsNodeIsBlamedAndItsFixIsNot(t *testing.T) {
	t.Parallel()
	probe, err := lifefile.Create(label(t))
	suite.Need(t, "shm", err)
	probe.Close()

	d := deployEmbedded(t)
	const works = "echo working; exec sleep 1000"
	old := startWorker(t, d.url("a"), works)
	old.stdout.next("working")
	url := d.url("b")

	killed := startWorker(t, url, works, "--revision", "r2")
	killed.stdout.next("working")
	killed.signal(syscall.SIGKILL)
	old.stdout.next("working")

	fix := startWorker(t, url, works, "--revision", "r3")
	fix.stdout.next("working")
	fix.signal(syscall.SIGTERM)
	fix.await(fix.ended, "the fix to end")
	old.stdout.next("working")

	startWorker(t, url, works, "--revision", "r2").stderr.has("revision r2 has failed here")
	d.awaitStatus("a", 0, "bad revision, r2 failed on b", "its node died with it")
}

// readinessOf returns the status and the body of a node's /readyz.
func readinessOf(t *testing.T, p *process) string {
	t.Helper()
	_, rest, _ := strings.Cut(p.stderr.all(), "url=")
	answer, err := http.Get(strings.Fields(rest)[0] + "readyz")
	must(t, err)
	defer func() { _ = answer.Body.Close() }()
	body, err := io.ReadAll(answer.Body)
	must(t, err)
	return answer.Status + ": " + string(body)
}

func TestBadRevisionFlagsAreRefused(t *testing.T) {
	t.Parallel()
	const allowed = "1 to 100 ASCII characters without spaces are allowed"
	for _, test := range []struct{ subcommand, revision, want string }{
		{"serve", "", allowed},
		{"serve", "two words", allowed},
		{"serve", strings.Repeat("r", 101), allowed},
		{"run", "r1", "--revision is for a worker, not for --restart on-failure"},
	} {
		if code, _, stderr := execute(t, test.subcommand, "--id", "x", "--revision", test.revision, "--", "true"); code != 2 || !strings.Contains(stderr, test.want) {
			t.Errorf("%s --revision %q: exit code %d, %q", test.subcommand, test.revision, code, stderr)
		}
	}
}
