package coordinator

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
)

// scenario is a world in which the test decides what happens.
type scenario struct {
	*world
	t    *testing.T
	most int // the largest number of holders at one time

	stopWithin time.Duration // of the claims that are made from now on; zero: the constant
}

func newScenario(t *testing.T, hosts int) *scenario {
	s := &scenario{world: newWorld(1, hosts), t: t}
	s.startRecording(t)
	s.trace = &strings.Builder{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("\n" + s.trace.String())
		}
	})
	s.pass(sec)
	return s
}

func (s *scenario) granted(p *process, c Claim) {
	p.wants[c.ID].has, p.wants[c.ID].token = true, c.Token
	s.logf("%s has the id, token %d", p.name, c.Token)
	s.most = max(s.most, len(s.holders()))
}

func (s *scenario) lost(p *process, c Claim) {
	s.logf("%s loses the id", p.name)
	delete(p.wants, c.ID)
}

func (s *scenario) holders() (all []*process) {
	for _, p := range s.processes() {
		if l := p.wants["id"]; l != nil && l.has {
			all = append(all, p)
		}
	}
	return all
}

// node starts a process on the next free host. It joins the given processes.
func (s *scenario) node(others ...*process) *process {
	p := s.start(s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return h.process == nil })], s)
	p.joined = true
	for _, o := range others {
		p.join(o)
	}
	return p
}

func (s *scenario) want(all ...*process) {
	for _, p := range all {
		l := &simLease{}
		p.wants["id"] = l
		p.input(func() {
			l.number = p.node.Acquire("id", highlander.AcquireOptions{StopWithin: cmp.Or(s.stopWithin, stopWithin)})
		})
	}
}

func (s *scenario) pass(d time.Duration) {
	until := s.now + d
	for s.next(until) {
	}
	s.now = until
}

// runsOn checks that only want has the id.
func (s *scenario) runsOn(want *process) {
	s.t.Helper()
	if all := s.holders(); len(all) != 1 || all[0] != want {
		s.t.Errorf("after %v the id is with %s, want %s", s.now, names(all), want.name)
	}
}

const moment = 20 * ms // shorter than memberlist takes to report a change

func TestWhoHasWaitedLongestIsNext(t *testing.T) {
	s := newScenario(t, 3)
	a := s.node()
	b := s.node(a)
	c := s.node(a)
	s.want(a)
	s.pass(moment)
	s.want(c)
	s.pass(moment)
	s.want(b)
	s.pass(moment)
	s.runsOn(a)
	a.input(func() { a.node.Release(a.wants["id"].number) })
	delete(a.wants, "id")
	s.pass(moment)
	s.runsOn(c)
}

// The new coordinator waits for the claims of all nodes before it grants anything.
func TestLeaseOutlivesTheCoordinator(t *testing.T) {
	s := newScenario(t, 3)
	a := s.node()
	b := s.node(a)
	c := s.node(a)
	s.want(c)
	s.pass(5 * sec)
	s.want(b)
	s.pass(moment)
	a.kill()
	s.pass(moment)
	s.runsOn(c)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// A new node may get an id before memberlist has reported it to the others.
func TestNextCoordinatorKnowsTheNewestNode(t *testing.T) {
	s := newScenario(t, 3)
	a := s.node()
	b := s.node(a)
	s.pass(5 * sec)
	c := s.node(a)
	s.want(c)
	s.pass(moment)
	s.want(b)
	s.pass(moment)
	a.kill()
	s.pass(10 * sec)
	s.runsOn(c)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

func TestNewNodeKnowsTheNodeThatJoinedBeforeIt(t *testing.T) {
	s := newScenario(t, 4)
	a := s.node()
	b := s.node(a)
	s.pass(5 * sec)
	c := s.node(a) // which b does not see yet
	s.want(c)
	d := s.node(b)
	s.pass(moment)
	s.want(d)
	s.pass(moment)
	a.kill()
	b.kill()
	s.pass(10 * sec)
	s.runsOn(c)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// Each new node is the oldest that it knows, because its clock is behind.
func TestNewNodeKnowsACoordinatorThatMemberlistHasNotReported(t *testing.T) {
	s := newScenario(t, 4)
	for i, skew := range []time.Duration{time.Hour, time.Hour, time.Minute, 2 * time.Minute} {
		s.hosts[i].skew = skew
	}
	a := s.node()
	b := s.node(a)
	s.pass(5 * sec)
	c := s.node(a) // which b follows, but does not see yet
	s.want(c)
	s.pass(moment)
	s.runsOn(c)

	d := s.node(b)
	s.want(d)
	a.kill()
	b.kill()
	s.pass(10 * sec)
	s.runsOn(c)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// The next coordinator is new, and is the oldest node because its clock is behind.
func TestNewCoordinatorKnowsAHolderThatMemberlistHasNotReported(t *testing.T) {
	s := newScenario(t, 4)
	for i, skew := range []time.Duration{time.Hour, time.Hour, time.Hour, time.Minute} {
		s.hosts[i].skew = skew
	}
	a := s.node()
	s.pass(moment)
	b := s.node(a)
	s.pass(5 * sec)
	c := s.node(a) // which a announces to b
	s.want(c)
	s.pass(moment)
	s.runsOn(c)

	d := s.node(b)
	s.want(d)
	a.host.on = false // so that only d learns of the end of a
	a.kill()
	s.pass(moment)
	d.input(func() { d.node.Ended(a.name) })
	s.pass(10 * sec)
	s.runsOn(c)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// The node had the id first, but the others have given the node up.
func TestNodeThatWasFrozenLosesWhatItHad(t *testing.T) {
	s := newScenario(t, 2)
	a := s.node()
	b := s.node(a)
	s.want(a)
	s.pass(5 * sec)
	s.want(b)
	a.frozen = true
	s.pass(10 * sec)
	s.runsOnBoth(a, b)
	a.wake()
	s.pass(5 * sec)
	s.runsOn(b)
}

// The coordinator slept for longer than it waits for the claims of another node.
func TestCoordinatorThatSleptTakesNothingFromTheOthers(t *testing.T) {
	s := newScenario(t, 2)
	oldest := s.node()
	other := s.node(oldest)
	s.pass(moment)
	if other.node.members.isCoordinator() { // the clocks of hosts differ
		oldest, other = other, oldest
	}
	s.want(other)
	s.pass(5 * sec)
	s.want(oldest)
	oldest.frozen = true
	s.pass(time.Minute)
	oldest.wake()
	s.pass(5 * sec)
	s.runsOn(other)
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// A Hello that was sent before the coordinator asked again has old claims.
func TestCoordinatorWaitsForTheAnswerToItsLastRequest(t *testing.T) {
	n := New(Peer{Name: "a", Born: 1}, 0, PeerTimeout)
	b, s := Peer{Name: "b", Born: 2}, n.Accept()
	hello := func() (known bool) {
		n.Receive(s, Message{Hello: &Hello{From: b}})
		n.Ready()
		_, known = n.Holders("")
		return known
	}
	if !hello() {
		t.Fatal("the coordinator does not know the claims of a new node")
	}
	n.Idled(time.Minute)
	n.Idled(time.Minute)
	if hello() {
		t.Error("the answer to the first request counts for the second one")
	}
	if !hello() {
		t.Error("the answer to the second request does not count")
	}
}

func (s *scenario) runsOnBoth(a, b *process) {
	s.t.Helper()
	if all := s.holders(); len(all) != 2 {
		s.t.Fatalf("after %v the id is with %s, want %s and %s", s.now, names(all), a.name, b.name)
	}
}

// The first holder is on the smaller side, so it loses. The other holder needs a token above
// both.
func TestHolderOfTheLargerSideStaysWithANewToken(t *testing.T) {
	s := newScenario(t, 5)
	a := s.node()
	all := []*process{a}
	for range 4 {
		all = append(all, s.node(a))
	}
	s.want(a)
	s.pass(5 * sec)
	s.want(all[4])
	s.divide(2)
	s.pass(10 * sec)
	s.runsOnBoth(a, all[4])
	before := max(a.wants["id"].token, all[4].wants["id"].token)
	s.heal()
	s.pass(5 * sec)
	s.runsOn(all[4])
	if token := all[4].wants["id"].token; token <= before {
		t.Errorf("its token is %d, and there was %d", token, before)
	}
}

// divide cuts the first hosts off from the others.
func (s *scenario) divide(first int) {
	for i := range s.cut {
		for j := range s.cut {
			s.cut[i][j] = (i < first) != (j < first)
		}
	}
}

func (s *scenario) heal() {
	for i := range s.cut {
		clear(s.cut[i])
	}
}

func TestNodesWithoutADirectWayToTheCoordinatorAreServed(t *testing.T) {
	s := newScenario(t, 3)
	a := s.node()
	b := s.node(a)
	c := s.node(b)
	s.cut[0][2], s.cut[2][0] = true, true
	s.want(b)
	s.pass(10 * sec)
	s.runsOn(b)
	s.want(c)
	b.input(func() { b.node.Release(b.wants["id"].number) })
	delete(b.wants, "id")
	s.pass(moment)
	s.runsOn(c)
}

// The coordinator's host has another address, so nothing arrives on the stream to the old one.
func TestNodeConnectsAnewToACoordinatorThatHasMoved(t *testing.T) {
	for name, tell := range map[string]func(n *Node, a Peer){
		"by a greeting":   func(n *Node, a Peer) { n.Heard(a, 0) },
		"from memberlist": (*Node).Updated,
	} {
		t.Run(name, func(t *testing.T) {
			n := New(Peer{Name: "b", Born: 2}, 0, PeerTimeout)
			a := Peer{Name: "a", Born: 1, Addr: "old"}
			n.Advance(time.Second)
			n.Listed(a)
			first := n.Ready()
			if len(first.Dial) != 1 {
				t.Fatalf("a new node does not dial the coordinator: %+v", first)
			}
			n.Receive(first.Dial[0].Stream, Message{})
			a.Addr = "new"
			tell(n, a)
			next := n.Ready()
			if len(next.Close) != 1 || len(next.Dial) != 1 || next.Dial[0].To.Addr != "new" {
				t.Errorf("after a move of the coordinator, the node does not connect anew: %+v", next)
			}
		})
	}
}

// A firewall lets the coordinator check the node, but the node cannot open a stream to it.
func TestCoordinatorStopsWaitingForANodeThatOpensNoStream(t *testing.T) {
	n := New(Peer{Name: "a", Born: 1}, 0, PeerTimeout)
	b := Peer{Name: "b", Born: 2}
	n.Listed(b)
	n.Acquire("id", highlander.AcquireOptions{})
	for now := time.Duration(0); now < time.Minute; now += TickEvery {
		n.Advance(now)
		n.Heard(b, 0)
		if len(n.Ready().Granted) > 0 {
			if now <= PeerTimeout {
				t.Errorf("the id was given away after %v, when b may still have told that it has it", now)
			}
			return
		}
	}
	t.Error("the id was not given to anybody")
}

func TestNodeThatAMoveNamesIsNext(t *testing.T) {
	s := newScenario(t, 3)
	a := s.node()
	b := s.node(a)
	c := s.node(a)
	for _, p := range []*process{a, b, c} {
		s.want(p)
		s.pass(moment)
	}
	first := s.processes()[slices.IndexFunc(s.processes(), func(p *process) bool { return p.node.members.isCoordinator() })]
	won := int64(0)
	first.input(func() {
		holders, _ := first.node.Holders("id")
		won = holders[0].Won
		if refused := first.node.AskToMove("id", won, c.name); refused != "" {
			t.Error(refused)
		}
		if refused := first.node.AskToMove("id", won, "nobody"); refused != `node "nobody" does not wait for it` {
			t.Errorf("a move to nobody is refused with %q", refused)
		}
		first.node.askAllForClaims() // as when a node is given up while the holder's child stops
	})
	s.pass(moment)
	s.runsOn(a)
	a.input(func() { a.node.Release(a.wants["id"].number) })
	delete(a.wants, "id")
	s.pass(moment)
	s.runsOn(c)

	first.input(func() { // a second node passes the same request on
		if refused := first.node.AskToMove("id", won, c.name); refused != "" {
			t.Error(refused)
		}
	})
	s.pass(moment)
	if a.moves != 1 || c.moves != 0 {
		t.Errorf("a was asked %d times to release the id, c %d times", a.moves, c.moves)
	}
}

// The program of the holder waits for the id itself, and longer than the other node.
func TestMoveIsToAnotherNode(t *testing.T) {
	n := New(Peer{Name: "a", Born: 1}, 0, PeerTimeout)
	first := n.Acquire("id", highlander.AcquireOptions{})
	n.Ready()
	n.Acquire("id", highlander.AcquireOptions{})
	n.Receive(n.Accept(), Message{Hello: &Hello{From: Peer{Name: "b", Born: 2}}, Claims: []Claim{{Number: 1, ID: "id", Since: n.Clock() + 1}}})
	n.Ready()
	holders, _ := n.Holders("id")
	if refused := n.AskToMove("id", holders[0].Won, ""); refused != "" {
		t.Fatal(refused)
	}
	n.Release(first)
	n.Ready()
	if holders, _ = n.Holders("id"); len(holders) != 1 || holders[0].Node != "b" {
		t.Errorf("after the move, the holders are %+v, want b", holders)
	}
}

// Two nodes were cut off too briefly for the coordinator to notice. They have chosen a holder
// of their own, and come back one after the other.
func TestHolderOfTheLargerSideStaysThoughItWasNeverMissed(t *testing.T) {
	a, b, c := Peer{Name: "a", Born: 1, Addr: "1"}, Peer{Name: "b", Born: 2, Addr: "2"}, Peer{Name: "c", Born: 3, Addr: "3"}
	n := New(a, 0, PeerTimeout)
	comes := func(p Peer, group string, claims ...Claim) {
		n.Receive(n.Accept(), Message{Hello: &Hello{p, group}, Claims: claims, Peers: []Peer{b, c}})
	}
	n.Listed(b)
	n.Listed(c)
	comes(b, "")
	comes(c, "")
	n.Acquire("id", highlander.AcquireOptions{})
	granted := n.Ready().Granted
	if len(granted) != 1 {
		t.Fatalf("a has %v", granted)
	}
	comes(c, b.Name)
	n.Ready()
	comes(b, b.Name, Claim{Number: 1, ID: "id", Token: granted[0].Token + 1, Won: granted[0].Won + 1})
	if lost := n.Ready().Lost; len(lost) != 1 {
		t.Error("a has kept the id, though b and c stand behind b")
	}
}

// TCP can deliver the Hello of a stream that the follower has given up after the Hello of its next stream.
func TestLateHelloOfAnEarlierStreamDoesNotFreeALease(t *testing.T) {
	s, nodes := settledCluster(newScenario(t, 2), 2)
	coordinator, holder := nodes[0], nodes[1]
	late := Message{Hello: &Hello{From: holder.node.members.self.Peer}, Clock: holder.node.Clock()}
	var earlier Stream
	coordinator.input(func() { earlier = coordinator.node.Accept() })

	s.pass(moment)
	holder.input(holder.node.disconnect)
	s.wantInTurn(holder, coordinator)
	s.runsOn(holder)

	coordinator.input(func() { coordinator.node.Receive(earlier, late) })
	s.runsOn(holder)
}
