//go:build linux

package lab

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// blipLength returns how long a cut lasts. Even the shorter one is long enough for a node to give
// the others up, and to start a child that it should not start.
func blipLength() time.Duration {
	if suite.Soak {
		return 25 * time.Second
	}
	return 9 * time.Second
}

// blip is an embedded cluster in which one child runs before some links are cut.
type blip struct {
	*embeddedLab
	child Line
}

// bothWays runs a test with the defaults and with a quorum above half. CI runs only the subtest inCI.
func bothWays(t *testing.T, nodes int, inCI string, test func(t *testing.T, b *blip)) {
	t.Parallel()
	for name, quorum := range map[string]int{"default": 0, "quorum": nodes/2 + 1} {
		t.Run(name, func(t *testing.T) {
			if name != inCI {
				suite.NeedSoak(t)
			}
			t.Parallel()
			b := &blip{embeddedLab: newEmbeddedLab(t, Config{Nodes: nodes, Quorum: quorum}, fmt.Sprint("join=10.77.0.1&expect=", nodes))}
			b.start(b.Nodes...)
			b.child = b.settle()
			b.lookOn(time.Second, b.child) // by then each node has heard from all others
			test(t, b)
		})
	}
}

// cut breaks links for blipLength, and at least until during returns. It then waits until all nodes
// know of one child again. The children in stay must run all the time.
func (b *blip) cut(link func(from, to *Node) Link, during func(), stay ...Line) {
	b.t.Helper()
	end := now() + blipLength()
	b.Set(func(from, to int) Link { return link(b.Nodes[from], b.Nodes[to]) })
	during()
	b.lookOn(end-now(), stay...)
	b.Set(func(_, _ int) Link { return Link{} })
	b.lookOn(meetWithin, stay...)
	b.settle()
}

// The record has no fault that would excuse a second child.
func TestBlipOfStandbysLeavesTheChildAlone(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		nodes int
		inCI  string
		link  func(standbys []*Node) func(from, to *Node) Link
	}{
		"one of three": {3, "default", func(standbys []*Node) func(from, to *Node) Link { return cutBetween(standbys[:1]) }},
		"two of five":  {5, "", func(standbys []*Node) func(from, to *Node) Link { return cutBetween(standbys[:2]) }},
		"one that hears nothing": {3, "", func(standbys []*Node) func(from, to *Node) Link {
			return func(_, to *Node) Link { return Link{Cut: to == standbys[0]} }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bothWays(t, test.nodes, test.inCI, func(_ *testing.T, b *blip) {
				b.cut(test.link(b.waiting(b.child)), func() {}, b.child)
				b.end()
			})
		})
	}
}

func TestHolderThatIsCutOffIsReplaced(t *testing.T) {
	bothWays(t, 3, "quorum", func(t *testing.T, b *blip) {
		holder, from := b.Node(b.child), now()
		b.goOn = true // the fault is recorded only when it is over
		b.cut(cutBetween([]*Node{holder}), func() {
			b.until("a child on the larger side", func() bool {
				return slices.ContainsFunc(b.Running(), func(l Line) bool { return l.Name() != holder.Name })
			})
		})
		b.faults = []Fault{{Number: 1, Kind: Split, Span: Span{from, now()}}} // it excuses nothing with a quorum

		if lengths := gapLengths(b.end()); len(lengths) > 0 && slices.Max(lengths) > b.cfg.Shutdown+quorumWait {
			t.Errorf("no child ran for %v", slices.Max(lengths))
		}
	})
}

func TestHostsThatAreAllCutOffStartNoChild(t *testing.T) {
	bothWays(t, 5, "default", func(t *testing.T, b *blip) {
		everyLink := func(_, _ *Node) Link { return Link{Cut: true} }
		if b.cfg.Quorum == 0 {
			b.cut(everyLink, func() {}, b.child)
			b.end()
			return
		}

		b.cut(everyLink, func() {
			from := now()
			b.awaitEndOf(t, b.child)
			b.until("the end of the cut", func() bool { return len(b.Running()) > 0 || now() > from+blipLength() })
			if running := b.Running(); len(running) > 0 {
				t.Errorf("%v runs without a quorum", name(running[0]))
			}
		})
		b.end()
	})
}
