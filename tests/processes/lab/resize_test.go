//go:build linux

package lab

import (
	"fmt"
	"slices"
	"testing"

	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// The steps of docs/clusters/embedded.md. A host stays down until the child runs elsewhere, so a step
// that leaves too few hosts for the quorum never ends.
func TestGrowingToFiveHostsAndShrinkingStopNoWork(t *testing.T) {
	suite.NeedSoak(t)
	for name, neighbors := range map[string]int{"shared ports": 1, "one port": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testResize(t, neighbors)
		})
	}
}

func testResize(t *testing.T, neighbors int) {
	d := newEmbeddedLab(t, Config{Nodes: 5, Neighbors: neighbors, State: true}, "")
	three, fourth, fifth := d.Nodes[:3], d.Nodes[3], d.Nodes[4]
	start := func(size int, hosts ...*Node) {
		for _, n := range d.nodesOn(hosts...) {
			n.Cluster = d.url(n, fmt.Sprintf("%s&quorum=%d", joinHosts(size), size/2+1))
			d.start(n)
		}
		d.awaitMembers(hosts[0])
		d.settle()
	}
	stop := func(host *Node) {
		d.stop(d.nodesOn(host)...)
		d.lookOn(quorumWait, d.settle()) // long enough for a holder without its quorum to stop
	}
	restartThree := func(size int) {
		for _, host := range three {
			host.operate(t, "move", "lab", "--to", host.Name)
			stop(host)
			start(size, host)
		}
	}
	awaitWarning := func(want bool) {
		d.awaitStatus(three[0], fmt.Sprint("the warning about the quorum to be ", want), func(s clusterStatus) bool {
			return (s.problem(problems.UnsafeQuorum) != "") == want
		})
	}

	start(3, three...)
	start(5, fourth)
	awaitWarning(true)
	restartThree(5)
	start(5, fifth)
	awaitWarning(false)

	stop(fifth)
	restartThree(3)
	awaitWarning(true)
	stop(fourth)
	awaitWarning(false)

	gaps := gapLengths(d.end())
	t.Logf("no child: %s", times(gaps))
	if len(gaps) > 0 && slices.Max(gaps) > settleWithin {
		t.Errorf("a hand-over has waited for a time-out: %v", gaps)
	}
}
