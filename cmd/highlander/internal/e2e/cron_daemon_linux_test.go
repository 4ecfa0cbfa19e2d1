package e2e

import (
	"syscall"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

// The daemon keeps the command's output open, and the command prints more than a pipe holds.
func TestDaemonOfAFailedRunIsNotDrained(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	detached := newMarker(t)
	script := `setsid sh -c 'touch "$0"; exec sleep 600' '` + detached.path + `' & ` + detached.await() + `
		seq -f '%g of the files of the backup are copied' 3000; echo disk full; exit 2`
	a := d.startCron("a", "--id", "backup", "--schedule", "0 0 29 2 *", "--drain", "1h", "--", "sh", "-c", script)
	d.awaitJobs("a", 1, "the job", anyJob)
	command(t, "cron", "trigger", "backup", "--cluster", d.url("a"))
	d.awaitStatus("a", cli.ExitFailure, "last run failed", "code 2", "| disk full")

	a.signal(syscall.SIGTERM)
	a.stderr.next("ending a daemon")
	a.exits(0)
}
