//go:build unix

package e2e

import (
	"testing"

	"highlander"
)

func TestCommandThatExitsCleanlyStaysOnItsHost(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	holder := startNode(t, d.url("holder"), "sleep 2", "--restart", "always")
	holder.stderr.next("command started")
	standby := startNode(t, d.url("standby"), "sleep 2", "--restart", "always")
	d.awaitNext("standby")

	// That is more restarts in a row than --max-restarts allows for failures.
	runs := holder.stderr.count("command started") + highlander.DefaultMaxRestarts + 2
	pollUntil(t, "more runs", func() bool {
		return holder.stderr.count("command started") >= runs || standby.stderr.count("command started") > 0
	})

	id := d.awaitID("holder", "the id", func(highlander.IDStatus) bool { return true })
	if len(id.History) > 0 || id.Failures > 0 {
		t.Errorf("the id has moved or has failures:\n%s", command(t, "status", "--cluster", d.url("holder")))
	}
}
