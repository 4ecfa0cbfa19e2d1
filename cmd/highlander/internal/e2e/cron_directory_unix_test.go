//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectoryIsOneCrontab(t *testing.T) {
	t.Parallel()
	const report = "@yearly echo report for $TEAM; exit 3\n"
	dir := filepath.Dir(writeFile(t, "billing", "TEAM=billing\n"+report, 0o600))
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	write("shop.cron", "# id: sync\n@every 1s echo sync [$TEAM]\n")
	write("billing.old", report)

	id := strings.Fields(command(t, "cron", "next", "--zone", "UTC", "--id", "team", "--file", writeFile(t, "alone", report, 0o600)))[1]
	url := deployEmbedded(t).url("a") + "&state=" + t.TempDir()
	p := start(t, "cron", "--id", "team", "--file", dir, "--cluster", url)
	p.stderr.has("billing.old", "it is not read")
	p.stderr.has("job output", "id=team/sync", "sync []")

	list := []string{"cron", "list", "--cluster", url}
	awaitOutput(t, list, 0, "JOB (2)", " billing:2 ", " shop.cron:2 ")
	command(t, "cron", "pause", id, "--cluster", url)
	command(t, "cron", "trigger", id, "--cluster", url)
	p.stderr.has("job output", "report for billing")
	awaitOutput(t, []string{"status", "--cluster", url}, 0, "line 2 of billing: echo report")

	write("bad", "61 * * * * true\n")
	p.stderr.next("the old one is still running", filepath.Join(dir, "bad")+": line 1: minute")
	p.stderr.next("job output", "id=team/sync")

	// The bad file holds back the reload until the line has arrived in another file.
	must(t, os.Remove(filepath.Join(dir, "billing")))
	write("bad", "\n\n"+report)
	awaitOutput(t, append(list, id, "--json"), 0, `"file":"bad","line":3`, `"paused":true`, `"failed":1`)
}
