//go:build linux

package lab

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

// killNodes kills highlander on some nodes at once.
func (j *cronLab) killNodes(nodes ...*Node) {
	for _, n := range nodes {
		must(j.t, n.Kill(Highlander))
	}
	for _, n := range nodes {
		must(j.t, n.awaitEnd(j.t.Context()))
	}
}

func (j *cronLab) startNodes(nodes ...*Node) {
	for _, n := range nodes {
		must(j.t, n.Start(Child{}))
	}
}

// finish checks that no tick has started twice, that each is counted, and that no token has fallen.
func TestJobOutlastsRestartsOfAllHosts(t *testing.T) {
	t.Parallel()
	j := startCronLab(t, Config{Nodes: 3, State: true}, time.Second)
	j.awaitRuns(2)
	before := j.status()
	j.killNodes(j.Nodes...)
	must(t, pause(t.Context(), 3*j.period))
	j.startNodes(j.Nodes...)
	j.awaitRuns(1)
	if after := j.status(); after.Counts.Missed <= before.Counts.Missed || !after.Since.Equal(before.Since) {
		t.Errorf("three ticks have passed without a node; the job was %+v, and is %+v", before, after)
	}

	// One host stops before the pause, and is the first to return with its old folder.
	others, old := j.Nodes[:2], j.Nodes[2]
	j.killNodes(old)
	j.awaitRuns(1)
	before = j.pauseJob()
	lines := len(j.runs())
	j.killNodes(others...)
	j.startNodes(old)
	must(t, pause(t.Context(), j.period))
	j.startNodes(others...)
	poll(t, "a holder", func() bool {
		return slices.ContainsFunc(j.Nodes, func(n *Node) bool { return len(n.logged("lease acquired")) > 0 })
	})
	must(t, pause(t.Context(), 2*j.period))
	after := j.status()
	before.PausedTicks = after.PausedTicks // they grow with the time
	if !reflect.DeepEqual(after, before) || after.PausedTicks.Count < 2 || len(j.runs()) != lines {
		t.Errorf("the paused job has written %v; it was %+v, and is %+v", j.runs()[lines:], before, after)
	}

	j.operate("resume")
	j.awaitRuns(1)
	j.finish()
}
