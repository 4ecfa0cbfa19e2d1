//go:build unix

package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

func TestTriggerWaitsForItsRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const kept = `# id: retried
# highlander: --retries 1 --retry-delay 100ms
@yearly test -e "$DIR/tried" || ! touch "$DIR/tried"
# id: broken
@yearly echo no such table; exit 3
# id: endless
@yearly echo endless; sleep 1000
`
	const removed = "# id: removed\n@yearly echo removed; until test -e \"$DIR/go\"; do sleep 0.1; done\n"
	file := writeFile(t, "crontab", "DIR="+dir+"\n"+kept+removed, 0o600)
	url := deployEmbedded(t).url("a")
	node := start(t, "cron", "--id", "shop", "--file", file, "--cluster", url, "--drain", "0s")
	awaitOutput(t, []string{"cron", "list", "--cluster", url}, 0, "shop/retried", "shop/broken", "shop/endless", "shop/removed")
	wait := func(job string) *process { return start(t, "cron", "trigger", "--wait", "shop/"+job, "--cluster", url) }

	p := wait("retried")
	p.exits(0)
	p.stdout.has("shop/retried succeeded on a after", "in attempt 2")

	p = wait("broken")
	p.exits(cli.ExitFailure)
	if said := p.stdout.all(); !strings.Contains(said, "exited with code 3\nno such table") || p.stderr.all() != "" {
		t.Errorf("after a failure it says %q and %q", said, p.stderr.all())
	}

	p = wait("removed")
	node.stderr.next("job output", "removed")
	must(t, os.WriteFile(file, []byte("DIR="+dir+"\n"+kept), 0o600))
	node.stderr.next("the crontab is active", "jobs=3")
	must(t, os.WriteFile(dir+"/go", nil, 0o600))
	p.exits(0)

	p = wait("endless")
	node.stderr.next("job output", "endless")
	p.signal(syscall.SIGINT)
	p.exits(cli.ExitFailure)
	p.stderr.has("highlander cron stop shop/endless")
	command(t, "cron", "stop", "shop/endless", "--cluster", url)
}

func TestCrontabStartsNoRunWhileItsCheckFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := writeFile(t, "crontab", "# id: long\n@yearly echo long; sleep 1000\n# id: sync\n@yearly true\n", 0o600)
	url := deployEmbedded(t).url("a")
	node := start(t, "cron", "--id", "shop", "--file", file, "--cluster", url, "--drain", "0s", "--only-if", "ls "+dir, "--only-if-interval", "100ms")
	awaitOutput(t, []string{"cron", "list", "--cluster", url}, 0, "shop/long", "shop/sync")
	command(t, "cron", "trigger", "shop/long", "--cluster", url)
	node.stderr.next("job output", "long")

	must(t, os.Remove(dir))
	p := start(t, "cron", "trigger", "--wait", "shop/sync", "--cluster", url)
	awaitOutput(t, []string{"status", "--cluster", url}, 0, "Work is not being done", "shop: stuck, on a, which starts no runs and has no standby, as the eligibility check fails", dir)
	if node.stderr.count("run started") != 1 || node.stderr.count("run did not succeed") > 0 {
		t.Errorf("a run was started or stopped:\n%s", node.stderr.all())
	}
	must(t, os.Mkdir(dir, 0o700))
	p.exits(0)
}
