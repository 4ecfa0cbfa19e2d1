//go:build unix

package compat

import (
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

func TestTwoReleasesFormAQuorum(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		urls, dir, page := startEmbedded(t), t.TempDir(), servers.FreeAddr()
		const quorum = "&quorum=2"
		first := from.startNode(t, withName(urls[0], "from")+quorum, dir)
		to.startNode(t, withName(urls[1], "to")+quorum, dir, "--http", page)
		to.awaitStatus(t, urls[1], "a holder and a standby", listedStatus.hasStandby)

		first.freeze(t)
		for _, r := range []*release{from, to} {
			r.awaitStatus(t, urls[1], "the quorum is lost", func(s listedStatus) bool {
				return len(s.Holders) == 0 && s.hasFields("pause.cause string", "missing.node string", "missing.silent_since string")
			})
		}
		awaitPageFields(t, page, "missing.node string", "missing.silent_since string")
	})
}

func TestLifelineProvesTheDeathOfTheOtherRelease(t *testing.T) {
	const patience = time.Minute
	forEachDirection(t, func(t *testing.T, from, to *release) {
		urls, dir := startEmbedded(t), t.TempDir()
		start := func(r *release, url, name string) *process {
			return r.startNode(t, withName(url, name)+"&quorum=2&patience="+patience.String(), dir, "--log-level", "debug")
		}
		coordinator := start(from, urls[0], "from")
		from.awaitStatus(t, urls[0], "the oldest node runs", func(s listedStatus) bool { return len(s.Members) == 1 })
		for _, url := range urls[1:] {
			start(to, url, "to").awaitText(t, "the lifeline is open")
		}
		eventually(t, "the child moves to the coordinator", func() error {
			_, _ = to.run(t, "move", jobID, "--to", "from", "--cluster", urls[0]) // it may be there already
			return childIsOn(t, dir, "from")
		})

		killed := time.Now()
		coordinator.stop(t, syscall.SIGKILL)
		eventually(t, "a take-over", func() error { return childIsOn(t, dir, "to") })
		if took := time.Since(killed); took > patience/2 {
			t.Errorf("the take-over took %s, as if the death had not been proved", took)
		}
	})
}

// To other nodes, a frozen holder looks like a holder that cannot reach the server.
func TestRideOutOfTheOtherReleaseIsKnown(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		url := withName(startCluster(t, "redis")[0], "from") + "&ride-out=1h"
		holder := from.startNode(t, url, t.TempDir())
		to.awaitStatus(t, url, "a holder", func(s listedStatus) bool { return s.isOn("from") })

		holder.freeze(t)
		to.awaitStatus(t, url, "the holder is silent", func(s listedStatus) bool {
			return s.hasFields("members.silent_since string", "members.rides_out_until string")
		})
	})
}

// freeze suspends the process, and kills it at the end of the test.
func (p *process) freeze(t *testing.T) {
	t.Helper()
	must(t, p.cmd.Process.Signal(syscall.SIGSTOP))
	t.Cleanup(func() { p.stop(t, syscall.SIGKILL) })
}
