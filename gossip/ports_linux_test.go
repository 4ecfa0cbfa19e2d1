package gossip_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

// host is a loopback IP whose nodes share the ports 7000 to 7002.
type host struct {
	w   *world
	ip  string
	cfg gossip.Config
}

// hosts returns hosts that each have all of them in Join.
func (w *world) hosts(quorum int, names ...string) (hosts []*host) {
	var ips []string
	for range names {
		ips = append(ips, suite.LoopbackIP())
	}
	for i, ip := range ips {
		hosts = append(hosts, &host{w, ip, gossip.Config{Name: names[i], Bind: ip + ":7000", Ports: 3, Join: ips, Quorum: quorum}})
	}
	return hosts
}

func (h *host) listen() *faultyTransport {
	h.w.t.Helper()
	port, err := h.cfg.Listen()
	suite.Must(h.w.t, err)
	return newFaultyTransport(port)
}

// start starts a node that does not wait for a cluster, and join starts a node that does.
func (h *host) start() *gossip.Cluster { return <-h.begin(h.cfg.StartingAlone(), h.listen()) }
func (h *host) join() *gossip.Cluster {
	return receive(h.w.t, h.begin(h.cfg.Meeting(), h.listen()), "a node to join")
}

// begin starts a node, and sends it when Join has returned.
func (h *host) begin(cfg gossip.Config, transport *faultyTransport) <-chan *gossip.Cluster {
	t, joined := h.w.t, make(chan *gossip.Cluster, 1)
	var joining sync.WaitGroup
	t.Cleanup(joining.Wait)
	joining.Go(func() {
		c, err := h.w.tryJoinAs(t.Context(), cfg, transport, cfg.Name, cfg.Join...)
		if err != nil {
			t.Error(err)
		}
		joined <- c
	})
	return joined
}

func TestNodesTakeTheFirstFreePort(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(0, "a")[0]
	nodes := []*gossip.Cluster{a.start(), a.join(), a.join()}
	w.see(3, nodes...)
	if _, err := a.cfg.Listen(); err == nil || !strings.Contains(err.Error(), "set ports to more than 3") {
		t.Errorf("with all ports in use, Listen returns %v", err)
	}

	suite.Must(t, nodes[1].Close())
	if got, want := a.join().Addr(), a.ip+":7001"; got != want {
		t.Errorf("the new node has %s, want %s", got, want)
	}
}

func TestHostIsFoundWithoutItsFirstPort(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(0, "a", "b")
	hosts[0].cfg.Join = []string{hosts[0].ip}
	first, second := hosts[0].start(), hosts[0].join()
	suite.Must(t, first.Close())

	view, err := gossip.Look(t.Context(), hosts[1].cfg)
	if err != nil || view.Coordinator != second.Node() {
		t.Errorf("Look returns %+v, %v", view, err)
	}
	w.see(2, second, hosts[1].join())
}

func TestHostThatWasFoundIsNotSearchedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b")
	hosts[0].start()

	var dials atomic.Int32
	transport := hosts[1].listen()
	dial := transport.port.Dial
	transport.port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == hosts[0].ip+":7002" {
			dials.Add(1)
		}
		return dial(ctx, network, addr)
	}
	b := <-hosts[1].begin(hosts[1].cfg.Meeting(), transport)

	const rounds = 20
	for range rounds {
		b.Search()
	}
	if n := dials.Load(); n >= rounds {
		t.Errorf("a free port of the other host was tried %d times", n)
	}
}

// withRange returns the same host with another first port. It has only the range of h in Join.
func (h *host) withRange(port string) *host {
	other := *h
	other.cfg.Bind, other.cfg.Join = net.JoinHostPort(h.ip, port), []string{h.cfg.Bind}
	return &other
}

func TestRangeIsSearchedUntilOneOfItsNodesIsAMember(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(0, "a")[0]
	b := a.withRange("7010")
	a.cfg.Quorum = 2 // keeps the node apart
	apart := a.start()
	searching := b.start()
	suite.Must(t, apart.Close())

	a.cfg.Quorum = 0
	unaware := a.start()
	searching.Search()
	w.see(2, searching, unaware)
}

// The first range does not have the second in Join.
func TestNodeJoinsASiblingThatHasGreetedItFromAnotherRange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(0, "a")[0]
	b := a.withRange("7010")
	a.cfg.Quorum = 2 // keeps the node apart
	apart := a.start()
	b.start()

	w.join("other").LookForLost(apart.Addr(), "")
	w.see(3, apart)
	greeted := `"node joined" node=` + apart.Node() + " peer="
	w.awaitLog(greeted, 2)
	if lines := w.logged(greeted); !strings.Contains(lines[0], greeted+"a#") {
		t.Errorf("the node has joined the other host first: %q", lines)
	}
}

// Two ranges know only of a third, whose node is still looking for other hosts.
func TestRangesMeetThroughANodeThatIsApart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(0, "a")[0]
	joined := a.begin(a.cfg.Meeting(), a.listen())

	if members := membersOf(a.withRange("7010").start()); len(members) != 2 {
		t.Errorf("the second range starts with the members %v", members)
	}
	w.see(3, a.withRange("7020").start(), receive(t, joined, "the node of the first range"))
}

func TestNodeBehindAClosedPortDoesNotJoinThroughAnotherRange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(0, "a", "b")
	closed := hosts[0].withRange("7010")
	closed.cfg.Join = append(closed.cfg.Join, hosts[1].cfg.Bind)
	hosts[0].cfg.Join = append([]string{closed.cfg.Bind}, hosts[0].cfg.Join...)
	a, b := hosts[0].start(), hosts[1].join()
	w.see(2, a, b)
	w.faults[b].Refuse(closed.cfg.Bind)

	joined := closed.begin(closed.cfg.Meeting(), closed.listen())
	w.awaitLog(closed.cfg.Bind+"; open that port and the rest of its range", 1)
	a.Search()
	if members := membersOf(a); len(members) != 2 {
		t.Errorf("the members are %v", members)
	}

	w.faults[b].Refuse()
	w.see(3, a, b, receive(t, joined, "the node whose port was opened"))
}

func TestNodeFindsOtherHostsThroughItsSibling(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b")
	hosts[0].cfg.Join = []string{hosts[0].ip}
	w.see(3, hosts[0].start(), hosts[1].join(), hosts[0].join())
}

func TestExpectCountsHosts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(0, "a", "b")
	first := hosts[0].start()
	hosts[0].cfg.Expect = 2
	joined := hosts[0].begin(hosts[0].cfg, hosts[0].listen())
	w.see(2, first)
	select {
	case <-joined:
		t.Fatal("Join has returned with two nodes of one host")
	case <-time.After(time.Second):
	}

	hosts[1].join()
	receive(t, joined, "the node that expects two hosts")
}

// The second host knows only one port of the first, and the first does not look for it.
func TestNodeJoinsItsSiblingsBeforeAnotherHost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(0, "a")[0]
	a.cfg.Quorum = 2
	apart := a.start()
	a.cfg.Quorum = 0
	a.start()
	if members := membersOf(apart); len(members) != 1 {
		t.Fatalf("before another host has reached it, the node sees %v", members)
	}

	b := w.join("b")
	b.LookForLost(apart.Addr(), "")
	w.see(3, apart)
	greeted := "node=" + apart.Node() + " peer="
	w.awaitLog(`"node joined" `+greeted, 2)
	if lines := w.logged(`"node joined" ` + greeted); !strings.Contains(lines[0], greeted+"a#") {
		t.Errorf("the node has joined the other host first: %q", lines)
	}
}

func TestNodeBehindAClosedPortDoesNotJoin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b")
	a, b := hosts[0].start(), hosts[1].join()
	closed := hosts[0].ip + ":7001"
	w.faults[b].Refuse(closed)

	joined := hosts[0].begin(hosts[0].cfg.Meeting(), hosts[0].listen())
	w.awaitLog(closed+"; open that port and the rest of its range", 1)
	awaitWarning(t, a, b, "cannot reach a at "+closed)
	if members := membersOf(a); len(members) != 2 {
		t.Errorf("the members are %v", members)
	}
	if view, err := gossip.Look(t.Context(), hosts[0].cfg); err != nil || len(view.Members) != 2 {
		t.Errorf("Look returns %+v, %v", view, err)
	}

	w.faults[b].Refuse()
	w.see(3, a, b, receive(t, joined, "the node whose port was opened"))
	awaitWarning(t, a, b, "")
}

// Behind Docker's published ports, the containers of all hosts have the same private address.
func TestNodesThatAdvertiseTheSameAddressAreReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b", "c")
	a := hosts[0].start()

	var joining sync.WaitGroup
	t.Cleanup(joining.Wait)
	for _, h := range hosts[1:] {
		h.cfg.Advertise = a.Addr()
		transport := h.listen()
		joining.Go(func() {
			if _, err := w.tryJoinAs(t.Context(), h.cfg.Meeting(), transport, h.cfg.Name, hosts[0].ip); err == nil {
				t.Errorf("%s has joined", h.cfg.Name)
			}
		})
	}
	awaitWarning(t, a, a, "cannot reach b at "+a.Addr()+", c at "+a.Addr())
}

func TestSiblingTellsAFirewallFromAnEndedProcess(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b")
	transport := hosts[1].listen()
	transport.port.DropProbes()
	b := <-hosts[1].begin(hosts[1].cfg.StartingAlone(), transport)
	first, second := hosts[0].join(), hosts[0].join()
	w.see(3, b, first, second)

	transport.Refuse(second.Addr())
	if reached, _ := b.Reach(second); !reached {
		t.Error("the node behind the firewall was not reached")
	}
	b.ProbePorts()
	b.ProbePorts()
	awaitWarning(t, b, b, "cannot reach a at "+second.Addr())
	second.Crash()
	if _, ended := b.Reach(second); !ended {
		t.Error("the end of the process was not found")
	}
}

// A firewall on the node's own host rejects its streams and packets, also those of its sibling. Only the
// sibling's attempt to bind the port shows that the process is still there.
func TestNodeWhosePortIsStillBoundHasNotEnded(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hosts := w.hosts(2, "a", "b")
	remote := hosts[1].start()
	sibling, blocked := hosts[0].join(), hosts[0].join()
	w.see(3, remote, sibling, blocked)
	w.faults[remote].Refuse(blocked.Addr())
	w.faults[sibling].Refuse(blocked.Addr())
	w.faults[sibling].RefuseProbes()

	if reached, ended := sibling.Reach(blocked); reached || ended {
		t.Errorf("the sibling finds: reached %t, ended %t", reached, ended)
	}
	if reached, ended := remote.Reach(blocked); reached || ended {
		t.Errorf("with the sibling as its relay, the other host finds: reached %t, ended %t", reached, ended)
	}
}

// The host is back before any of its nodes, so the first refusals prove nothing.
func TestSiblingProvesThatAMissingNodeHasEnded(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newDetectingWorld(t)
	hosts := w.hosts(2, "a", "b", "c")
	a := hosts[0].start()
	b, first, holder := hosts[1].join(), hosts[2].join(), hosts[2].join()
	w.see(4, a, b, first, holder)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	opts := highlander.AcquireOptions{StopWithin: time.Hour} // a wait would outlast the test
	_, err := holder.Acquire(ctx, "id", opts)
	suite.Must(t, err)

	w.cut([]*gossip.Cluster{a, b}, []*gossip.Cluster{first, holder})
	w.see(2, a, b)
	first.Crash()
	holder.Crash()
	w.heal()
	a.Search()

	hosts[2].join() // on the port of first
	_, err = a.Acquire(ctx, "id", opts)
	suite.Must(t, err)
}

func TestFolderIsKeptWhenItsURLGetsPorts(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	a := w.hosts(0, "a")[0]
	a.cfg.State = filepath.Join(w.folderWith(t, "id"), "highlander-id")
	loadsFrom(t, acquire(t, a.start(), "id"), "id")
}

func TestQuorumStartsDespiteAStrangerOnTheThirdHost(t *testing.T) {
	t.Parallel()
	suite.NeedCI(t) // the nodes wait for the third host
	hosts := newDetectingWorld(t).hosts(2, "a", "b", "c")
	hosts[2].cfg.Label = "other"
	hosts[2].start()

	a := hosts[0].begin(hosts[0].cfg.StartingAlone(), hosts[0].listen())
	b := hosts[1].begin(hosts[1].cfg.StartingAlone(), hosts[1].listen())
	acquire(t, receive(t, a, "the first node"), "id")
	receive(t, b, "the second node")
}

// A node that has taken the port of another gets the packets that were meant for its predecessor.
func TestGossipDoesNotAdmitANode(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.hosts(2, "a")[0].start()

	var copies atomic.Int32
	transport := bind(t, 0)
	send := transport.port.Send
	transport.port.Send = func(packet []byte, addr string) error {
		defer copies.Add(1)
		return errors.Join(send(packet, a.Addr()), send(packet, addr))
	}
	b, err := w.tryJoin(t.Context(), transport, "b")
	suite.Must(t, err)
	w.join("c", b)

	w.awaitView(a, "some gossip", func([]highlander.Member) bool { return copies.Load() >= 3 })
	if members := membersOf(a); len(members) != 1 {
		t.Errorf("the node sees %v", members)
	}
}
