//go:build unix

package main

import (
	"testing"

	"highlander"
	"highlander/internal/test/suite"
)

func TestCommandThatExitsCleanlyStaysOnItsHost(t *testing.T) {
	suite.NeedCI(t)
	onEachDeployment(t, func(t *testing.T, d *deployment) {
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
	})
}

// The default health checks take 90 s to give up, which is longer than a run has to be healthy to
// reset the streak. The first run fails at once, so that one unhealthy run is enough.
func TestUnhealthyRunDoesNotResetTheStreak(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	failedOnce := newMarker(t)
	script := failedOnce.isSet() + " && exec sleep 1000; touch '" + failedOnce.path + "'; exit 1"
	node := startNode(t, alone+"?"+longPatience, script, "--health-cmd", "false", "--max-restarts", "1", "--backoff", "30s")

	node.stderr.next("is unhealthy")
	node.stderr.next("command started")
	if node.stderr.count("backing off") != 1 {
		t.Fatal("the command was restarted without a back-off")
	}
	node.stderr.has("backing off", "failures=2")
}
