package coordinator

import (
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// allFollow checks that want is the sole coordinator of all running nodes.
func (s *netsplit) allFollow(want *process) {
	s.t.Helper()
	for _, p := range s.processes() {
		if got := p.node.Coordinator().Name; got != want.name {
			s.t.Errorf("after %v, %s follows %s, want %s", s.now, p.name, got, want.name)
		}
	}
	if !want.node.outsiders.isSole() {
		s.t.Errorf("after %v, %s is not the sole coordinator", s.now, want.name)
	}
}

// cutAndHeal cuts off each of the groups for 10 s, and then lets the three nodes find each other.
func (s *netsplit) cutAndHeal(groups ...[]int) {
	s.cutOff(groups...)
	s.pass(10 * sec)
	s.reconnect(0, 1, 2)
	s.pass(10 * sec)
}

func TestOldestNodeReturnsAsAFollower(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.cutAndHeal([]int{0})
	s.allFollow(s.nodes[1])

	s.node(s.nodes[0])
	s.pass(sec)
	s.allFollow(s.nodes[1])
}

func TestPreferredHolderGetsItsIDBackAfterAShortCut(t *testing.T) {
	for seed := range uint64(12) {
		s := newNetsplit(t, 3, 2, seed)
		host := int(seed % 3)
		holder := s.wantAll(host)
		s.onLapse = func(*process, Claim) {} // the default would ask again without a priority
		s.cutOffAtOnce(host)
		s.pass(PeerTimeout + sec)
		s.release(holder)
		again := &simLease{}
		holder.wants["id"] = again
		holder.input(func() {
			again.number = holder.node.Acquire("id", highlander.AcquireOptions{Placement: highlander.Placement{Priority: 1}})
		})

		s.pass(sec)
		coordinator := s.hostOf(s.nodes[(host+1)%3].node.Coordinator())
		s.reconnect(coordinator.number, host) // the third host would answer even before the Hello
		s.pass(3 * sec)
		s.runsOn(holder)
	}
}

func TestAllGoByAgeWhileAnotherQuorumIsPresent(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(2)
	s.cutAndHeal([]int{0})

	s.hosts[3].isUnlike = true
	older := s.node(s.nodes[1])
	s.pass(10 * sec)
	s.allFollow(s.nodes[0])

	older.sayGoodbye()
	older.kill()
	s.pass(10 * sec)
	s.allFollow(s.nodes[1])
	s.runsOn(holder)
}

func TestNodeIsLastInLineOnlyAfterTwoDropOutsOfItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		blips  [][][]int
		isLast bool
	}{
		"once":                           {[][][]int{{{2}}}, false},
		"twice":                          {[][][]int{{{2}}, {{2}}}, true},
		"once alone, once with all else": {[][][]int{{{1}, {2}}, {{2}}}, false},
		"twice with all else":            {[][][]int{{{1}, {2}}, {{1}, {2}}}, false},
	} {
		s := newNetsplit(t, 3, 2, 1)
		for _, groups := range c.blips {
			s.cutAndHeal(groups...)
		}
		coordinator := s.hostOf(s.nodes[1].node.Coordinator()).process.node
		for i, p := range s.nodes {
			if got := coordinator.members.find(p.name).isSick(s.now); got != (c.isLast && i == 2) {
				t.Errorf("%s: %s is last in line: %t", name, p.name, got)
			}
		}
	}
}

func TestLossyHolderKeepsAnIDThatNoOtherNodeWants(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.nodes[2]
	s.wantInTurn(holder)
	s.losesPacket = func(from, to *host) bool { return (from == holder.host || to == holder.host) && s.IntN(2) == 0 }
	s.pass(time.Minute)
	if s.runsOn(holder); holder.moves > 0 {
		t.Error("the holder was asked to move")
	}

	s.want(s.nodes[1])
	if s.pass(sec); holder.moves == 0 {
		t.Error("the holder was not asked to make way for a sound node")
	}
}

func TestIDThatAnOperatorMovesToASickNodeStays(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	coordinator, sick := s.wantAll(0), s.nodes[2]
	s.cutAndHeal([]int{2})
	s.cutAndHeal([]int{2})
	coordinator.input(func() { coordinator.node.AskToMove("id", coordinator.node.list.holderOf("id").Won, sick.name) })
	s.release(coordinator)
	s.pass(10 * sec)
	if s.runsOn(sick); sick.moves > 0 {
		t.Error("the holder was asked to move")
	}
}

func TestNoNodeStepsBackForAFaultThatIsNotItsOwn(t *testing.T) {
	for name, isLost := range map[string]func(s *netsplit, from, to *host) bool{
		"only TCP passes":        func(*netsplit, *host, *host) bool { return true },
		"a tenth of all is lost": func(s *netsplit, _, _ *host) bool { return s.IntN(10) == 0 },
		"a fifth of all is lost": func(s *netsplit, _, _ *host) bool { return s.IntN(5) == 0 },
		"a third of all is lost": func(s *netsplit, _, _ *host) bool { return s.IntN(3) == 0 },
		"the third host is lossy": func(s *netsplit, from, to *host) bool {
			return (from.number == 2 || to.number == 2) && s.IntN(2) == 0
		},
	} {
		s := newNetsplit(t, 3, 2, 1)
		s.losesPacket = func(from, to *host) bool { return isLost(s, from, to) }
		s.pass(3 * time.Minute)
		for _, p := range s.nodes[:2] {
			if self := p.node.members.self; self.SteadySince != self.Born {
				t.Errorf("%s: %s has stepped back", name, p.name)
			}
		}
	}
}

// blockStreamsOf keeps all messages from and to p from arriving, on its present and future streams. Checks still pass.
func (s *netsplit) blockStreamsOf(p *process) {
	s.onAccept = func(e *end) {
		if e.other.owner == p {
			e.accepted, e.other.accepted = false, false
		}
	}
	s.loseStream(p)
}

// A node with another quorum may follow another coordinator, which grants ids without waiting until it is the
// sole coordinator.
func TestLateFollowerIsSkippedOnlyIfAllNodesAreAlike(t *testing.T) {
	for _, isMixed := range []bool{false, true} {
		s := newNetsplit(t, 4, 3, 1)
		s.hosts[4].isUnlike = isMixed
		s.node(s.nodes[0])
		s.pass(5 * sec)
		s.blockStreamsOf(s.nodes[3])
		s.pass(PeerTimeout + sec)
		s.want(s.nodes[1])
		if s.pass(sec); (len(s.holders()) == 0) != isMixed {
			t.Errorf("mixed: %t; the holders are %q", isMixed, names(s.holders()))
		}
	}
}

// The follower whose upload is late may be the only node that stores the last save.
func TestLateUploadIsAwaitedUntilTheCoordinatorHasServedARequest(t *testing.T) {
	for _, hasServed := range []bool{false, true} {
		s := newNetsplit(t, 3, 2, 1)
		holder, served := s.wantAll(1), 0
		s.onReady = func(_ *process, r Ready) { served += len(r.Results) }
		load := func() {
			served = 0
			holder.input(func() { holder.node.Load(holder.wants["id"].number, hooks.MainSlot) })
			s.pass(2 * sec)
		}
		if hasServed {
			load()
		}

		s.nodes[0].node.members.find(s.nodes[2].name).follower.uploaded = false
		if load(); (served > 0) != hasServed {
			t.Errorf("served before: %t; now it has served %d loads", hasServed, served)
		}
	}
}

// The coordinator waits for the holder's lease to lapse, so it must answer neither the holder's pings nor its
// checks.
func TestHolderWhoseClaimsCannotArriveIsReplacedThoughItAnswers(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(2)
	s.blockStreamsOf(holder)
	if took := s.untilItRunsBeside(holder); took > 7*PeerTimeout+silence+stopWithin+sec {
		t.Errorf("the take-over has taken %v", took)
	}
	s.neverTwo()
}

// A change would delay grants, because the next coordinator would have to wait for the absent hosts.
func TestRestartBesideDeadHostsDoesNotChangeTheCoordinator(t *testing.T) {
	for seed := range uint64(5) {
		s := newNetsplit(t, 5, 3, seed)
		s.cutOff([]int{3}, []int{4})
		s.nodes[3].kill()
		s.nodes[4].kill()
		s.pass(20 * sec)
		s.restart(2, sec)
		s.pass(sec)
		s.allFollow(s.nodes[0])
	}
}

// If the coordinator skipped the late follower, it would have to assume that this follower still answers the
// holder.
func TestLateFollowerThatTheQuorumNeedsIsAwaited(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(2)
	s.cutOffAtOnce(2)
	late := s.nodes[1].ends[s.nodes[1].node.Upstream()]
	late.accepted = false
	s.after(3*sec, func() { late.accepted = true })
	if took := s.untilItRunsBeside(holder); took > silence+stopWithin+sec {
		t.Errorf("the take-over has taken %v", took)
	}
}

// Another group names the node while it is missing, and memberlist's report of its failure arrives after that.
func TestOutsiderIsTakenBackAlsoIfMemberlistReportsItLate(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.cutOffAtOnce(2)
	s.pass(10 * sec)
	n, self := s.nodes[0].node, s.nodes[2].node.members.self.Peer
	n.recheckNamedPeer(n.members.find(self.Name), false)
	n.Failed(self.Name)
	n.Receive(n.Accept(), Message{Hello: &Hello{From: self}, Clock: n.Clock()})
	if n.Shuns(self.Name) {
		t.Error("the coordinator does not answer its follower")
	}
}
