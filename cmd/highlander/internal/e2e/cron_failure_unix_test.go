//go:build unix

package e2e

import (
	"os"
	"syscall"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

func TestCrontabLeavesAHostWithoutItsMountAndIsReset(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	deploy := func(host string) (_ *process, mount string) {
		mount = writeFile(t, "mount", "", 0o600)
		file := writeFile(t, "shop", "# id: payout\n0 0 29 2 * rm \"$MOUNT\"; exit 1\n", 0o600) // the run removes the mount
		p := prepare(t, "cron", "--cluster", d.url(host), "--id", "shop", "--file", file, "--only-if", `test -e "$MOUNT"`)
		p.cmd.Env = append(p.cmd.Env, "MOUNT="+mount)
		p.start()
		return p, mount
	}
	ask := func(verb, id string) { start(t, "cron", verb, id, "--cluster", d.url("b")).exits(0) }
	a, mount := deploy("a")
	awaitOutput(t, []string{"cron", "list", "--cluster", d.url("a")}, 0, "shop/payout")
	b, _ := deploy("b")
	b.stderr.next("waiting for the lease")

	ask("trigger", "shop/payout")
	a.stderr.next("eligibility check failed")
	b.stderr.next("the crontab is active")
	must(t, os.WriteFile(mount, nil, 0o600))

	d.awaitStatus("b", cli.ExitFailure, "last run failed")
	ask("pause", "shop")
	d.awaitStatus("b", 0, "shop: paused")
	ask("resume", "shop")
	d.awaitStatus("b", cli.ExitFailure, "last run failed")
	ask("reset", "shop")
	d.awaitStatus("b", 0)
}

func TestLastLinesOfARunThatHangsAndIsInterrupted(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	deploy := func(host string) *process {
		return d.startCron(host, "--id", "backup", "--schedule", "@every 1s", "--drain", "100ms", "--", "sh", "-c", "echo locked on "+host+"; exec sleep 600")
	}
	a := deploy("a")
	d.awaitStatus("a", cli.ExitFailure, "run hangs", "| locked on a")

	deploy("b")
	d.awaitNext("b")
	start(t, "cron", "pause", "backup", "--cluster", d.url("b")).exits(0)
	a.signal(syscall.SIGTERM)
	a.exits(0)
	awaitOutput(t, d.statusArgs("b", "--json"), 0, "outlasted --drain", "locked on a")
}
