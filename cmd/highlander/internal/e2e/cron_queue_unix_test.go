//go:build unix

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// The limit is higher than the number of runs that may be starting, so the test also fails unless
// each command reports its start.
func TestMaxRunsQueuesTheRunThatIsOneTooMany(t *testing.T) {
	t.Parallel()
	const maxRuns = 20
	var crontab strings.Builder
	for i := range maxRuns {
		fmt.Fprintf(&crontab, "# id: line%d\n@every 2s echo going; exec sleep 600\n", i)
	}
	crontab.WriteString("# id: extra\n0 0 29 2 * echo going\n")

	d := deployEmbedded(t)
	a := d.startCron("a", "--id", "shop", "--max-runs", fmt.Sprint(maxRuns), "--file", writeFile(t, "shop", crontab.String(), 0o600))
	for range maxRuns {
		a.stderr.next("job output")
	}
	command(t, "cron", "trigger", "shop/extra", "--cluster", d.url("a"))
	if text := command(t, "cron", "list", "shop/extra", "--cluster", d.url("a")); !strings.Contains(text, "queued") {
		t.Errorf("the run is not queued:\n%s", text)
	}

	command(t, "cron", "stop", "shop/line0", "--cluster", d.url("a"))
	a.stderr.next("run succeeded", "shop/extra")
}
