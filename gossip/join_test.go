package gossip_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

// Replicas that start together could each start a child before they have found the others.
func TestReplicasThatBootTogetherDoNotEachStart(t *testing.T) {
	t.Parallel()
	const count, rounds = 5, 5
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			var transports []*faultyTransport
			for range count {
				transports = append(transports, bind(t, 0))
			}
			s := newRecorder(t)
			var booting sync.WaitGroup
			for i, transport := range transports {
				booting.Go(func() {
					c, err := w.tryJoin(t.Context(), transport, fmt.Sprint("n", i), addrOf(transports[0]))
					if err != nil {
						t.Error(err)
						return
					}
					s.wrap(c)
				})
			}
			booting.Wait()
			w.see(count, w.nodes...)
			s.oneRuns()
			passRound(t, w.nodes)
			s.oneRuns()
			for _, c := range w.nodes {
				if causes := s.endedBy(c.Node()); len(causes) > 0 {
					t.Errorf("the child on %s ended with %v", c.Node(), causes)
				}
			}
		})
	}
}

func TestManyNodesRunOneChild(t *testing.T) {
	count := 50
	if suite.Race {
		count = 15
	}
	w := newPlainWorld(t) // under gVisor, finding the owners of so many sockets doubles the time
	s := newRecorder(t)
	first := w.join("n00")
	s.wrap(first)
	var joining sync.WaitGroup
	for i := 1; i < count; i++ {
		joining.Go(func() {
			c, err := w.tryJoinAs(t.Context(), w.config.Meeting(), bind(t, 0), fmt.Sprintf("n%02d", i), first.Addr())
			if err != nil {
				t.Error(err)
				return
			}
			s.wrap(c)
		})
	}
	joining.Wait()
	w.see(count, w.nodes...)
	s.oneRuns()
}

func TestExpectedNodesAreWaitedFor(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first, second, third := bind(t, 0), bind(t, 0), bind(t, 0)
	addrs := []string{addrOf(first), addrOf(second), addrOf(third)}
	third.port.Close() // nobody is there yet
	joined := make(chan *gossip.Cluster, 3)
	join := func(transport *faultyTransport, name string) {
		c, err := w.tryJoinAs(t.Context(), gossip.Config{Expect: 3}, transport, name, addrs...)
		if err != nil {
			t.Error(err)
		}
		joined <- c
	}
	go join(first, "first")
	go join(second, "second")
	w.awaitLog("node joined", 2) // each has seen the other one
	go join(bind(t, portOf(t, addrs[2])), "third")
	for range 3 {
		if c := receive(t, joined, "a node to join"); len(membersOf(c)) < 3 {
			t.Errorf("%s did not wait for three nodes", c.Node())
		}
	}
	passRound(t, w.nodes) // they follow one coordinator
}

// The first node starts though nobody answers, and never stops trying the address.
func TestAddressThatDoesNotAnswerIsTriedForEver(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	late := bind(t, 0)
	addr := addrOf(late)
	late.port.Close()
	c, err := w.tryJoin(t.Context(), bind(t, 0), "early", addr)
	if err != nil {
		t.Fatal(err)
	}
	acquire(t, c, "id")
	other, err := w.tryJoin(t.Context(), bind(t, portOf(t, addr)), "late") // without addresses to join: the early node has to find it
	if err != nil {
		t.Fatal(err)
	}
	w.see(2, c, other)
}

func TestNodeWarnsWhenItStartsAClusterThoughJoinHasOthers(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		listsOther bool
		expect     int
		want       string
	}{
		"the other is down":    {listsOther: true, want: `level=WARN msg="no other node in join answered`},
		"it lists only itself": {want: `level=INFO msg="found no other node`},
		"it is to start alone": {listsOther: true, expect: 1, want: `level=INFO msg="found no other node`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			own, other := bind(t, 0), bind(t, 0)
			addrs := []string{addrOf(own)}
			if test.listsOther {
				addrs = append(addrs, addrOf(other))
			}
			_ = other.port.Close()

			if _, err := w.tryJoinAs(t.Context(), gossip.Config{Expect: test.expect}.StartingAlone(), own, "a", addrs...); err != nil {
				t.Fatal(err)
			}
			w.awaitLog(test.want, 1)
		})
	}
}

func TestNodeJoinsAHostInBracketsWithoutAPort(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.join("a")
	cfg := w.config.Meeting()
	cfg.Bind = first.Addr() // only its port counts
	second, err := w.tryJoinAs(t.Context(), cfg, bind(t, 0), "b", "[::FFFF:"+ownIP+"]")
	if err != nil {
		t.Fatal(err)
	}
	w.see(2, first, second)
}

// The DNS record may appear later, as for a replica that starts at the same time.
func TestNodeWaitsWhileNoSeedResolves(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.staysOutside("no such host", "no-such-host.invalid")
}

// A node can start though one of its seeds has no DNS record.
func TestNodeJoinsThoughOneSeedDoesNotResolve(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.join("a")
	second, err := w.tryJoinAs(t.Context(), w.config.Meeting(), bind(t, 0), "b", "no-such-host.invalid", first.Addr())
	if err != nil {
		t.Fatal(err)
	}
	w.see(2, first, second)
}

// Two clusters do not merge when one takes over an address of the other. The node does not
// start a child of its own, either: its label may be a mistake.
func TestNodeWithAnotherLabelStaysOutside(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	blue := w.join("blue")
	w.config.Label = "green"
	w.staysOutside(`the label differs: \"green\" at `, blue.Addr())
	w.see(1, blue)
}

func TestNodeWithAnotherKeyStaysOutside(t *testing.T) {
	t.Parallel()
	one, other := [][]byte{bytes.Repeat([]byte{1}, 32)}, [][]byte{bytes.Repeat([]byte{2}, 16)}
	for name, keys := range map[string]struct{ inside, outside [][]byte }{"another": {one, other}, "none": {one, nil}, "a key where there is none": {nil, one}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newPlainWorld(t)
			w.config.Keys = keys.inside
			inside := w.join("inside")
			w.config.Keys = keys.outside
			w.staysOutside("the key differs", inside.Addr())
			w.see(1, inside)
		})
	}
}

// staysOutside checks that Join of another node does not return, and that the log has the
// reason.
func (w *world) staysOutside(reason string, addrs ...string) {
	w.t.Helper()
	ctx, cancel := context.WithCancelCause(w.t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := w.tryJoin(ctx, bind(w.t, 0), "outside", addrs...)
		ended <- err
	}()
	w.awaitLog(reason, 1)
	if len(w.nodes) > 0 { // they log it, too
		w.awaitLog("refused a process that tried to connect", 1)
		w.awaitLog(reason, 2)
	}
	enough := errors.New("enough")
	cancel(enough)
	if err := receive(w.t, ended, "Join to return"); !errors.Is(err, enough) {
		w.t.Errorf("Join returned %v", err)
	}
}

// A node that closes tells the others. There is no failure detector here, and the log would
// show if a node had been given up.
func TestCloseHandsOverAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	acquire(t, nodes[0], "id")
	got := make(chan highlander.Lease, 1)
	go func() {
		l, err := nodes[1].Acquire(t.Context(), "id", highlander.AcquireOptions{})
		if err != nil {
			t.Error(err)
		}
		got <- l
	}()
	nodes[0].Close()
	held(t, receive(t, got, "the lease"))
	w.see(2, nodes[1:]...)
	if gone := w.logged("does not answer"); len(gone) > 0 {
		t.Errorf("the node that left was taken for dead: %s", gone)
	}
}

// The third node cannot ask the one that has stopped, and hears it from the coordinator.
func TestAllNodesHearThatANodeHasStopped(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	passRound(t, nodes) // all have a link to the coordinator
	w.cut(nodes[1:2], nodes[2:])
	nodes[2].Close()
	w.see(2, nodes[:2]...)
	if gone := w.logged("does not answer"); len(gone) > 0 {
		t.Errorf("the node that left was taken for dead: %s", gone)
	}
}

// Close does not wait for a node that receives nothing any more.
func TestCloseDoesNotWaitForACutOffNode(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(2)
	w.cut(nodes[:1], nodes[1:])
	closed := make(chan error, 1)
	go func() { closed <- nodes[0].Close() }()
	receive(t, closed, "Close")
}
