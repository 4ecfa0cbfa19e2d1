package gossip_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"testing"
	"time"

	"highlander"
)

// A firewall breaks the connections between the coordinator and the holder, and refuses new
// ones. Another node still reaches the holder, so the holder keeps its lease.
func TestHolderStaysWhenAFirewallRefusesTheCoordinator(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	holder := nodes[1]
	l := acquire(t, holder, "id")
	next := make(chan highlander.Lease, 1)
	go func() {
		if l, err := nodes[2].Acquire(t.Context(), "id", highlander.AcquireOptions{}); err == nil {
			next <- l
		}
	}()
	for nodes[0].Waiting() < 1 {
		time.Sleep(time.Millisecond)
	}
	w.faults[nodes[0]].Refuse(holder.Addr())
	w.faults[holder].Refuse(nodes[0].Addr())
	w.faults[holder].Break(nodes[0].Addr())
	passRound(t, nodes) // by now the holder is connected through a relay
	held(t, l)
	if len(next) > 0 {
		t.Error("another node was given the id")
	}
	l.Release(t.Context())
	held(t, receive(t, next, "the next lease"))
}

// Tokens follow the time of the cluster: if the other nodes did not know it, tokens would fall
// when the coordinator dies.
func TestAllNodesKnowTheTimeOfTheCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(2)
	passRound(t, nodes)
	later := time.Now().Add(time.Hour)
	nodes[0].SetClock(later)
	for begin := time.Now(); nodes[1].Clock().Before(later); time.Sleep(time.Millisecond) {
		if time.Since(begin) > patience {
			t.Fatalf("the other node believes that it is %v, not %v", nodes[1].Clock(), later)
		}
	}
}

// A new firewall on the coordinator's host refuses all other nodes.
func TestCoordinatorBehindAFirewallIsNotTakenForDead(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	passRound(t, nodes)
	for _, c := range nodes[1:] {
		w.faults[c].Refuse(nodes[0].Addr())
	}
	w.faults[nodes[1]].Break(nodes[0].Addr())
	if !w.faults[nodes[1]].AwaitRefusals(t.Context(), 5) {
		t.Fatal("the node does not try to reach the coordinator")
	}
	if lines := w.logged("has ended"); len(lines) > 0 {
		t.Errorf("the log says %q", lines)
	}
}

// A lost packet is no proof that a process has ended, and a refused one is.
func TestNodeIsTakenForEndedOnlyIfItsHostRefusesPackets(t *testing.T) {
	t.Parallel()
	w := newDetectingWorld(t)
	nodes := w.cluster(2)
	w.faults[nodes[0]].SetNoise(noise{Lost: 1})
	if nodes[0].FindsEnded(nodes[1]) {
		t.Error("a node whose packets are lost is taken for ended")
	}
	if runtime.GOOS == "windows" {
		t.Skip("Go reports no refused packets on Windows")
	}
	nodes[1].Crash()
	if !nodes[0].FindsEnded(nodes[1]) {
		t.Error("a node whose host refuses packets is not taken for ended")
	}
}

func TestNodeWithoutAWayToTheCoordinatorGetsItsLeases(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config.Patience = time.Second // a starved node dials for that much longer before it tries a relay
	nodes := w.cluster(3)
	w.cut(nodes[:1], nodes[2:])
	for _, c := range nodes {
		w.faults[c].Break(nodes[0].Addr())
	}
	passRound(t, nodes)
}

// A firewall forgets the connection without telling either end. The node opens a new one
// through a relay.
func TestNodeGetsItsLeaseThoughItsConnectionIsDead(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	// Here a node counts as starved for a minute after one delay. It then adds its patience to the wait
	// for the dead connection, and again to the attempt to reconnect.
	w.config.Patience = time.Second
	nodes := w.cluster(3)
	passRound(t, nodes)
	w.faults[nodes[1]].DropReplies(nodes[0].Addr())
	acquire(t, nodes[1], "id")
}

// The kernel of a frozen process accepts connections, but the TLS handshake never ends.
func TestLookupEndsWithItsContextThoughTheCoordinatorIsFrozen(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config.Keys = [][]byte{bytes.Repeat([]byte{1}, 32)}
	nodes := w.cluster(3)
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	for _, c := range nodes[1:] {
		w.faults[c].Redirect(nodes[0].Addr(), frozen.Addr().String())
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan string, 2)
	go func() {
		conn, err := frozen.Accept()
		if err == nil {
			cancel()
			io.Copy(io.Discard, conn)
			ended <- "the connection"
		}
	}()
	go func() {
		nodes[1].Lookup(ctx, "id")
		ended <- "Lookup"
	}()
	if first := receive(t, ended, "an end"); first != "Lookup" {
		t.Errorf("%s ended before Lookup, though the context of Lookup had ended", first)
	}
}

// The cluster drops data that is not from its nodes, and goes on.
func TestStrangersDoNoHarm(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][][]byte{"with a key": {bytes.Repeat([]byte{1}, 32)}, "without": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.config.Keys = keys
			nodes := w.cluster(2)
			l := acquire(t, nodes[0], "id")
			random := rand.New(rand.NewPCG(1, 2))
			for i := range 300 {
				junk := make([]byte, 1+random.IntN(1000))
				for j := range junk {
					junk[j] = byte(random.Uint32())
				}
				if i%2 == 0 { // make it look like a valid message
					junk[0] = []byte("mgplr\x16\xf4")[random.IntN(7)]
				}
				sendJunk(t, "udp", nodes[i%2].Addr(), junk)
				sendJunk(t, "tcp", nodes[i%2].Addr(), junk)
			}
			passRound(t, nodes)
			held(t, l)
			w.see(3, w.join("joins", nodes[0]))
		})
	}
}

func sendJunk(t *testing.T, network, addr string, junk []byte) {
	t.Helper()
	conn, err := net.Dial(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.Write(junk)
}
