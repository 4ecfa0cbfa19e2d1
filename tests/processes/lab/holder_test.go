//go:build linux

package lab

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHolderThatRefusesOneNodeForASecondIsKept(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: nodes}, "join=10.77.0.1")
			child := d.startFirst(d.Nodes...)
			holder, waiting := d.Node(child), d.waiting(child)
			for i := range 4 {
				d.lookOn(time.Second, child) // by then the others have connections to it
				refused := waiting[i%len(waiting)]
				d.Set(func(from, to int) Link { return Link{Refuse: from == refused.number && to == holder.number} })
				d.lookOn(time.Second, child)
				d.Set(func(_, _ int) Link { return Link{} })
			}
			d.end()
		})
	}
}

// A cut that is too short for any node to notice loses the release that the holder has sent. The
// test runs before the parallel ones: beside ten other labs, a hand-over takes as long as with the
// fault that it looks for.
func TestHandOverIsFastThoughTheReleaseIsLost(t *testing.T) {
	const cut, handOvers = 60 * time.Millisecond, 4
	for name, afterChild := range map[string]bool{"from the SIGTERM": false, "from the end of the child": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: 3}, "join=10.77.0.1")
			child := d.startFirst(d.Nodes...)
			for range handOvers {
				holder := d.Node(child)
				must(t, holder.Terminate())
				if afterChild {
					d.awaitEndOf(t, child)
				}
				d.Set(func(_, _ int) Link { return Link{Cut: true} })
				must(t, pause(t.Context(), cut))
				d.Set(func(_, _ int) Link { return Link{} })
				must(t, holder.awaitEnd(t.Context()))
				d.start(holder)
				child = d.settle()
			}
			lengths := gapLengths(d.end())
			t.Logf("without a child: %v", lengths)
			// A release that is lost and only repeated a second later costs 800 ms at
			// least. A stall may delay any single hand-over as much.
			slow := slices.DeleteFunc(lengths, func(d time.Duration) bool { return d <= 700*time.Millisecond })
			if len(slow) > handOvers/2 {
				t.Errorf("most hand-overs are slow: %v; want far less than a second", slow)
			}
		})
	}
}

// gapLengths returns how long no child ran each time, the shortest first. Where the
// machine stood still, that is no time.
func gapLengths(r Record) (lengths []time.Duration) {
	for _, g := range gaps(r) {
		if !g.meets(disturbedTimes(r)) {
			lengths = append(lengths, g.length())
		}
	}
	slices.Sort(lengths)
	return lengths
}

// As when an address was lent by DHCP and is not lent again. Nobody can reach the
// holder then: until they have found each other there may be two children.
func TestHolderWhoseAddressChangesIsFoundAgain(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]int{"which is the seed": 0, "which is not the seed": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &Names{}
			names.Set("seed.lab", nodeAddr(0))
			d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join=seed.lab")
			d.startFirst(d.Nodes...)
			holder := d.Nodes[0]
			must(t, holder.Move(netip.MustParseAddr("10.77.0.99")))
			names.Set("seed.lab", d.Nodes[seed].Addr)

			const findWithin = 15 * time.Second
			moved := now()
			d.faults = []Fault{{Number: 1, Kind: Split, Nodes: []string{holder.Name}, Span: Span{moved, moved + findWithin}}}
			d.until("the others to miss the holder", func() bool { return len(d.Running()) == 2 || now()-moved > findWithin })
			child := d.settle()
			d.stop(d.Node(child)) // alone somewhere, a node would run a child beside the next one
			d.settle()
			d.end()
		})
	}
}

// As while DHCP renews a lease. The address of the Docker bridge is the only one left then,
// and the others would find themselves there.
func TestHolderWhoseAddressIsAwayForAMomentKeepsIt(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 3, Bridge: BridgeAfter}, "join=10.77.0.1")
	child := d.startFirst(d.Nodes...)
	holder := d.Nodes[0]
	must(t, holder.loseAddr())
	time.Sleep(600 * time.Millisecond) // a node looks at its address every 250 ms
	must(t, holder.Move(holder.Addr))
	if now := d.settle(); now != child {
		t.Errorf("%v runs, not %v", now, child)
	}
	if log := holder.LogTail(16 << 10); strings.Contains(log, "the address of this node has changed") {
		t.Error("the holder has taken another address")
	}
	d.end()
}

// docs/design/tests.md says how to repeat it many times.
func TestStartsAndRollingRestartsLeaveNoGapAndNoSecondChild(t *testing.T) {
	t.Parallel()
	for name, join := range map[string]string{"join one node": "10.77.0.1", "join all": "10.77.0.1,10.77.0.2,10.77.0.3", "join a DNS name": "all.lab"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &Names{}
			names.Set("all.lab", nodeAddr(0), nodeAddr(1), nodeAddr(2))
			d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join="+join)
			t.Log("-seed", *seedFlag)
			random := rand.New(rand.NewPCG(*seedFlag, uint64(len(join))))
			for _, i := range random.Perm(len(d.Nodes)) {
				d.start(d.Nodes[i])
				must(t, pause(t.Context(), time.Duration(random.IntN(500))*time.Millisecond))
			}
			d.settle()
			for _, n := range d.Nodes {
				d.stop(n)
				d.start(n)
				d.settle()
			}
			// Whoever takes itself for the first node of a cluster waits for longer.
			if lengths := gapLengths(d.end()); len(lengths) > 0 && lengths[len(lengths)-1] > 3*time.Second {
				t.Errorf("no child ran for up to %v, want hardly longer than a hand-over takes", lengths[len(lengths)-1])
			}
		})
	}
}

func TestIdleClusterHardlyUsesTheNetwork(t *testing.T) {
	t.Parallel()
	const span = 15 * time.Second
	for name, dead := range map[string]bool{"all are up": false, "one is dead": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &Names{}
			names.Set("seed.lab", nodeAddr(0))
			d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join=seed.lab")
			child := d.startFirst(d.Nodes...)
			if dead {
				lost := d.Nodes[2]
				must(t, lost.Kill(Highlander))
				<-lost.Ended()
				d.lookOn(10*time.Second, child) // at first it is looked for more often
			}
			asked, dialed, begin := names.Asked(), d.Dials(), now()
			d.lookOn(span, child)
			asked, dialed = names.Asked()-asked, d.Dials()-dialed
			t.Logf("%d look-ups and %d dials in %v", asked, dialed, span)
			r := d.end()
			if (Span{begin, begin + span}).meets(disturbedTimes(r)) {
				return // nodes that took each other for dead had to meet again
			}
			// One a second from each of two nodes would be 30.
			if asked > 10 {
				t.Errorf("there were %d look-ups within %v, want a few", asked, span)
			}
			if dialed > 25 {
				t.Errorf("there were %d dials within %v, want a few", dialed, span)
			}
		})
	}
}
