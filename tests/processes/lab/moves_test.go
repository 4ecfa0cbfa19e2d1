//go:build linux

package lab

import (
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// longEnough is longer than a node takes to start a child that it should not start.
const longEnough = 7 * time.Second

func TestWaitingNodeWhoseAddressChangesStartsNoChild(t *testing.T) {
	t.Parallel()
	for name, asleep := range map[string]bool{"while it is awake": false, "as it wakes up": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: 3}, "join=10.77.0.1")
			child := d.startFirst(d.Nodes...)
			moves := d.waiting(child)[1]
			if asleep {
				thaw, err := moves.Freeze(Highlander)
				must(t, err)
				d.lookOn(longEnough, child)
				must(t, thaw())
			}
			must(t, moves.Move(netip.MustParseAddr("10.77.0.99")))
			d.lookOn(longEnough, child)
			d.stop(d.Node(child)) // who is not found again would not know of the next child
			d.settle()
			d.end()
		})
	}
}

func TestNodeThatStartsBeforeItsNetworkStartsNoChild(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 2}, "join=10.77.0.1")
	first, late := d.Nodes[0], d.Nodes[1]
	d.start(first)
	child := d.awaitChild(first)
	late.ns.do(func() {
		must(t, configure(nodeDevice, unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{0, 0, 0, 0}) }))
	})
	d.start(late)
	d.lookOn(longEnough, child)
	must(t, late.Move(nodeAddr(1)))
	d.settle()
	d.end()
}

// Both the names and the seed take their time.
func TestSeedThatStartsWhileItsNameIsLookedUpIsFound(t *testing.T) {
	t.Parallel()
	names := &Names{DeadFirst: true}
	names.Set("seed.lab", nodeAddr(0))
	d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join=seed.lab")
	d.start(d.Nodes[1:]...)
	must(t, pause(t.Context(), 6*time.Second))
	d.start(d.Nodes[0])
	d.settle()
	d.end()
}

// highlander status reaches the first node by an address that the second node cannot reach.
func TestStatusThroughTheDockerBridgeKeepsNoNodeFromJoining(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 2, Bridge: BridgeAfter}, "join=10.77.0.1")
	d.start(d.Nodes[0])
	d.awaitChild(d.Nodes[0])
	status := exec.Command(d.binary, "status", "--cluster", "gossip://172.17.0.1:0?join=172.17.0.1:7946&key-file="+d.path("key"))
	must(t, d.Nodes[0].ns.start(status))
	must(t, status.Wait())
	d.start(d.Nodes[1])
	d.settle()
	d.end()
}

// The node that is restarted finds nobody, and starts a cluster of its own.
func TestNodeThatIsRestartedWhileTheOnlySeedIsDownIsFound(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 3}, "join=10.77.0.1")
	d.startFirst(d.Nodes...)
	d.stop(d.Nodes[0])
	child := d.settle(d.Nodes[1:]...)
	d.stop(d.waiting(child)[1])
	d.start(d.waiting(child)[1])
	d.settle(d.Nodes[1:]...)
	d.end()
}
