package gossip_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/base/retry"
	"highlander/internal/test/suite"
)

func TestReportSaysWhyANodeWaitsForOthers(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]gossip.Config{
		"a is starting, and still looks for a running cluster":              gossip.Config{}.Meeting(),
		"a waits for other nodes: it has found 1 of the 3 that it expects":  {Expect: 3},
		"a waits for its quorum: it reaches 1 of the 2 nodes that it needs": {Expect: 1, Quorum: 2},
	} {
		w, transport := newWorld(t), bind(t, 0)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		var joining sync.WaitGroup
		joining.Go(func() { _, _ = w.tryJoinAs(ctx, cfg, transport, "a", addrOf(transport)) }) // it may wait until ctx ends

		var got string
		for got != want && retry.Sleep(ctx, 5*time.Millisecond) {
			report, _ := gossip.Inspect(ctx, gossip.Config{Join: []string{addrOf(transport)}}) // the node may not listen yet
			got = report.Pause.Cause
		}
		if got != want {
			t.Errorf("the cause is %q, want %q", got, want)
		}
		cancel()
		joining.Wait()
	}
}

func TestUnreachableNodeIsReportedUntilItsPortRefuses(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	nodes := w.cluster(2)
	w.split(nodes[:1], nodes[1:])
	awaitMissing(t, nodes[0], 1, "")

	nodes[1].Crash()
	w.heal()
	awaitMissing(t, nodes[0], 0, "")
}

// awaitMissing waits until the report of c has count missing nodes, no silent member, and a pause
// with a cause.
func awaitMissing(t *testing.T, c *gossip.Cluster, count int, cause string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	isSilent := func(m highlander.Member) bool { return !m.SilentSince.IsZero() }
	for {
		report, err := c.Inspect(ctx)
		if err == nil && len(report.Missing) == count && !slices.ContainsFunc(report.Members, isSilent) && strings.Contains(report.Pause.Cause, cause) {
			return
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("%s reports %+v, %v; want %d missing nodes and the cause %q", c.Node(), report, err, count, cause)
		}
	}
}
