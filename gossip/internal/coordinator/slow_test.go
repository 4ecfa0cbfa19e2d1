package coordinator

import (
	"testing"
	"time"

	"highlander"
)

const patience = 30 * sec

// patientCluster returns a scenario with settled nodes, the coordinator first.
func patientCluster(t *testing.T, count int) (*scenario, []*process) {
	return settledCluster(newScenario(t, count+1), count)
}

func settledCluster(s *scenario, count int) (*scenario, []*process) {
	s.patience = patience
	for _, h := range s.hosts {
		h.skew = time.Hour
	}
	nodes := []*process{s.node()}
	for len(nodes) < count {
		s.pass(moment)
		nodes = append(nodes, s.node(nodes[0]))
	}
	s.pass(5 * sec)
	return s, nodes
}

// wantInTurn makes the first process the holder, and lets the others wait in their order.
func (s *scenario) wantInTurn(all ...*process) {
	for _, p := range all {
		s.want(p)
		s.pass(moment)
	}
}

func (s *scenario) release(p *process) {
	p.input(func() { p.node.Release(p.wants["id"].number) })
	delete(p.wants, "id")
}

// loseStream breaks the stream of a follower at both ends.
func (s *scenario) loseStream(p *process) {
	e := p.ends[p.node.upstream.stream]
	e.broken()
	e.other.broken()
}

// forHolders runs a test in which the coordinator holds the id, and one in which a follower does.
func forHolders(t *testing.T, test func(t *testing.T, s *scenario, holder, next *process)) {
	for i, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			s, nodes := patientCluster(t, 3)
			s.wantInTurn(nodes[i], nodes[2])
			test(t, s, nodes[i], nodes[2])
		})
	}
}

func TestSlowNodeKeepsItsLeaseAndItsToken(t *testing.T) {
	forHolders(t, func(t *testing.T, s *scenario, holder, next *process) {
		token := holder.wants["id"].token
		holder.frozen = true
		s.pass(patience - sec)
		holder.wake()
		s.pass(patience)
		s.runsOn(holder)
		if got := holder.wants["id"].token; s.most > 1 || got != token {
			t.Errorf("%d had the id at once, and its token went from %d to %d", s.most, token, got)
		}

		s.release(holder)
		s.pass(moment)
		s.runsOn(next)
	})
}

func TestSlowNodeIsGivenUpAfterItsOwnPatience(t *testing.T) {
	for name, test := range map[string]struct{ announced, want time.Duration }{
		"shorter":        {10 * sec, 10 * sec},
		"longer":         {2 * time.Minute, 2 * time.Minute},
		"none announced": {0, patience},
	} {
		t.Run(name, func(t *testing.T) {
			s, nodes := patientCluster(t, 1)
			s.patience = test.announced
			holder := s.node(nodes[0])
			s.pass(5 * sec)
			s.wantInTurn(holder, nodes[0])

			holder.frozen = true
			s.pass(test.want - sec) // the simulated memberlist may be faster than the real one
			s.runsOn(holder)
			s.pass(3 * sec)
			s.runsOnBoth(holder, nodes[0])

			holder.wake()
			s.pass(5 * sec)
			s.runsOn(nodes[0])
		})
	}
}

func TestUnreachableMachineGetsNoPatience(t *testing.T) {
	forHolders(t, func(_ *testing.T, s *scenario, holder, next *process) {
		holder.frozen, holder.paused = true, true
		s.pass(5 * sec)
		s.runsOnBoth(holder, next)

		holder.wake() // within its patience
		s.pass(5 * sec)
		s.runsOn(next)
	})
}

func TestPatienceEndsWithTheSlowNode(t *testing.T) {
	forHolders(t, func(_ *testing.T, s *scenario, holder, next *process) {
		holder.frozen = true
		s.pass(10 * sec)
		holder.kill()
		s.pass(2 * TickEvery)
		s.runsOn(next)
	})
}

func TestOnlyTheIDsOfASlowNodeWaitForIt(t *testing.T) {
	s, nodes := patientCluster(t, 4)
	first, slow, holder, next := nodes[0], nodes[1], nodes[2], nodes[3]
	slow.wants["its own"] = &simLease{}
	slow.input(func() { slow.node.Acquire("its own", highlander.AcquireOptions{}) })
	s.wantInTurn(holder, slow, next)
	first.wants["its own"] = &simLease{}
	first.input(func() { first.node.Acquire("its own", highlander.AcquireOptions{}) })

	slow.frozen = true
	s.loseStream(slow)
	s.pass(5 * sec)
	holder.kill()
	s.pass(moment)
	s.runsOn(next) // though the slow node has waited longer

	if first.wants["its own"].has {
		t.Error("the id of the slow node was given away")
	}
	if holders, ok := first.node.Holders("its own"); !ok || len(holders) != 1 || holders[0].Node != slow.name {
		t.Errorf("a lookup finds %v, %t; want the slow node", holders, ok)
	}
}

func TestSlowNodeGetsAFreeIDWhenItAnswersAgain(t *testing.T) {
	s, nodes := patientCluster(t, 2)
	s.wantInTurn(nodes[0], nodes[1])
	nodes[1].frozen = true
	s.pass(5 * sec)
	s.release(nodes[0])
	s.pass(5 * sec)
	nodes[1].wake()
	s.pass(sec)
	s.runsOn(nodes[1])
}

// The new coordinator has never had the claims of the slow node.
func TestNextCoordinatorWaitsForASlowNode(t *testing.T) {
	s, nodes := patientCluster(t, 3)
	s.wantInTurn(nodes[2], nodes[1])
	nodes[2].frozen = true
	nodes[0].kill()
	s.pass(patience - 2*sec)
	nodes[2].wake()
	s.pass(5 * sec)
	s.runsOn(nodes[2])
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// The machine of a standby is paused just when the standby is granted the id.
func TestGrantFromBeforeAStallIsVoidIfTheNodeWasGivenUp(t *testing.T) {
	s, nodes := patientCluster(t, 3)
	s.wantInTurn(nodes...)
	nodes[1].frozen, nodes[1].paused = true, true
	s.release(nodes[0])
	s.pass(10 * sec)
	s.runsOn(nodes[2])

	nodes[1].wake()
	s.pass(5 * sec)
	s.runsOn(nodes[2])
	if s.most > 1 {
		t.Error("two had the id")
	}
}

// The successor has no other node that could put it back into a group after its own stall.
func TestSuccessorKeepsTheIDThoughItHasStalledToo(t *testing.T) {
	for first, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			s, nodes := patientCluster(t, 2)
			replaced, successor := nodes[first], nodes[1-first]
			s.wantInTurn(replaced, successor)
			replaced.frozen = true
			s.pass(2 * patience)
			s.stall(successor, sec)

			replaced.wake()
			s.pass(10 * sec)
			s.runsOn(successor)
		})
	}
}

// stall lets a process run only for an instant every two seconds.
func (s *scenario) stall(p *process, long time.Duration) {
	for end := s.now + long; s.now < end; {
		p.frozen = true
		s.pass(2 * sec)
		p.wake()
		p.input(func() {})
	}
}

func TestNodeThatStallsAllTheTimeStillGetsTheID(t *testing.T) {
	for i, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			s, nodes := patientCluster(t, 3)
			s.wantInTurn(nodes[2], nodes[i])
			s.stall(nodes[i], 4*sec)
			nodes[i].frozen = true
			s.release(nodes[2])
			s.stall(nodes[i], 10*sec)
			s.runsOn(nodes[i])
		})
	}
}

func TestCoordinatorThatStallsAllTheTimeStillGivesUpADeadMachine(t *testing.T) {
	s, nodes := patientCluster(t, 2)
	s.wantInTurn(nodes[1], nodes[0])
	nodes[1].host.on = false
	nodes[1].kill()
	nodes[0].miss(nodes[1])
	s.stall(nodes[0], 3*patience)
	s.runsOn(nodes[0])
}

// To a node without descriptors, all others look unreachable.
func TestNodeWithoutDescriptorsTakesNothingFromTheOthers(t *testing.T) {
	s, nodes := patientCluster(t, 3)
	s.wantInTurn(nodes[0], nodes[1])
	nodes[1].exhaust(5 * patience)
	s.loseStream(nodes[1])
	s.pass(6 * patience)
	s.runsOn(nodes[0])
	if s.most > 1 {
		t.Error("two had the id")
	}
}

func TestStreamMayBeSilentForLongerOnlyIfOneEndIsSlow(t *testing.T) {
	s, nodes := patientCluster(t, 2)
	follower := nodes[1].node
	if grace := follower.StreamGrace(follower.Upstream()); grace != 0 {
		t.Errorf("between healthy nodes, the grace is %v", grace)
	}
	nodes[0].frozen = true
	s.pass(5 * sec)
	if grace := follower.StreamGrace(follower.Upstream()); grace != patience {
		t.Errorf("to a slow coordinator, the grace is %v", grace)
	}
}

func TestNoIDIsGivenAwayBesideAnUnreadableMember(t *testing.T) {
	n := New(Peer{Name: "a", Born: 1, Patience: patience}, 0, PeerTimeout)
	grantsAt := func(now time.Duration) bool {
		n.Advance(now)
		return len(n.Ready().Granted) > 0
	}
	n.ListedUnreadable("b")
	n.Acquire("id", highlander.AcquireOptions{})
	if grantsAt(time.Hour) {
		t.Fatal("the id was given away while the member was listed")
	}
	n.Failed("b")
	if grantsAt(time.Hour + patience - sec) {
		t.Fatal("the id was given away within the patience")
	}
	if !grantsAt(time.Hour + patience + sec) {
		t.Error("the id was not given away when the member was gone")
	}
}

// A rolling deploy replaces all other nodes while the holder is slow.
func TestNewcomerKnowsASlowNode(t *testing.T) {
	s, nodes := patientCluster(t, 2)
	s.wantInTurn(nodes[1])
	nodes[1].frozen = true
	s.pass(5 * sec)
	newcomer := s.node(nodes[0])
	s.want(newcomer)
	s.pass(10 * sec)
	nodes[0].kill()
	s.pass(10 * sec)
	s.runsOn(nodes[1])
}

// slowHolder returns a coordinator on whose list b holds the id, has lost its stream, and is slow.
func slowHolder(t *testing.T) (n *Node, b Peer) {
	n, b = New(Peer{Name: "a", Born: 1, Patience: patience}, 0, PeerTimeout), Peer{Name: "b", Born: 2}
	stream := n.Accept()
	n.Receive(stream, Message{Hello: &Hello{From: b}, Claims: []Claim{{Number: 1, ID: "id"}}})
	n.Ready()
	n.Closed(stream)
	n.Advance(2 * sec)
	n.Accepted(b.Name)
	if r := n.Ready(); len(r.Slow) != 1 {
		t.Fatalf("b is not slow: %+v", r)
	}
	return n, b
}

// The slow node may have released its lease since.
func TestOldClaimOfASlowNodeDisplacesNoHolder(t *testing.T) {
	n, _ := slowHolder(t)
	n.Receive(n.Accept(), Message{Hello: &Hello{From: Peer{Name: "c", Born: 3}}, Claims: []Claim{{Number: 1, ID: "id", Token: 1}}})
	for _, sent := range n.Ready().Send {
		if len(sent.Message.Claims) > 0 {
			t.Errorf("the coordinator has decided: %v", sent.Message)
		}
	}
}

// The slow node would miss the new token for its lease.
func TestGroupsDoNotMergeWithoutASlowNode(t *testing.T) {
	n, b := slowHolder(t)
	const otherToken = 1 << 60
	n.Receive(n.Accept(), Message{Hello: &Hello{Peer{Name: "c", Born: 3}, "c"}, Claims: []Claim{{Number: 1, ID: "other", Token: otherToken}}})
	n.Ready()
	n.Receive(n.Accept(), Message{Hello: &Hello{b, "a"}, Claims: []Claim{{Number: 1, ID: "id", Token: 1}}})
	n.Ready()
	if holders, _ := n.Holders("id"); len(holders) != 1 || holders[0].Token <= otherToken {
		t.Errorf("the lease is %+v, want a token above that of the other group", holders)
	}
}

// The nodes freeze in turn, and the first grants another id before the second wakes. So the first is in
// a group and wins the conflict, although no groups meet.
func TestWinnerOfAConflictGetsATokenAboveTheLosers(t *testing.T) {
	s, nodes := patientCluster(t, 2)
	first, second := nodes[0], nodes[1]
	s.wantInTurn(first, second)
	first.frozen = true
	s.pass(patience + 2*PeerTimeout)
	losing := second.wants["id"].token

	second.frozen = true
	first.wake()
	s.pass(2*patience + 2*PeerTimeout)
	first.node.groups.lead()
	second.wake()
	s.pass(PeerTimeout)

	s.runsOn(first)
	if token := first.wants["id"].token; losing == 0 || token <= losing {
		t.Errorf("the winner has the token %d, and the loser had %d", token, losing)
	}
}

func TestPauseJustShortOfAStallTimesOutNoPeer(t *testing.T) {
	m, d := newMembers(Peer{Name: "self"}, 0), newDetector(PeerTimeout, patience)
	p := m.markListed(Peer{Name: "slow"}, 0)
	m.markFailed(p.Name, 0)
	p.contact.noteHeard(sec)

	const pause = PeerTimeout/4 - ms
	wokeAt := sec + TickEvery + pause
	if d.notePause(pause, m.peers, wokeAt) != noStall || d.hasTimedOut(p, &m, wokeAt) {
		t.Error("the peer has timed out before this node could read its answer")
	}
	if !d.hasTimedOut(p, &m, wokeAt+sec) {
		t.Error("the peer does not time out a second later")
	}
}

// The nodes meet only after the first has frozen and released its lease, so there is neither a conflict
// nor a second group. The clock of the second node is behind.
func TestHolderGetsATokenAboveThatOfAReleasedLease(t *testing.T) {
	s := newScenario(t, 2)
	s.hosts[0].skew, s.hosts[1].skew = time.Hour, time.Minute
	first := s.node()
	s.want(first)
	s.pass(sec)
	released := first.wants["id"]
	first.frozen = true

	second := s.node()
	s.want(second)
	s.pass(10 * sec)
	first.wake()
	first.input(func() { first.node.Release(released.number) })
	delete(first.wants, "id")
	second.join(first)
	s.pass(PeerTimeout)

	s.runsOn(second)
	if token := second.wants["id"].token; released.token == 0 || token <= released.token {
		t.Errorf("the holder has the token %d, and the released lease had %d", token, released.token)
	}
}

// The only survivor of the other group has frozen, so no groups meet. The clock of the holder is behind.
func TestHolderGetsATokenAboveThatOfADeadHolder(t *testing.T) {
	for name, noticesFor := range map[string]time.Duration{"the end is recorded": PeerTimeout, "the end is not recorded": 0} {
		s := newScenario(t, 2)
		s.hosts[0].skew, s.hosts[1].skew = time.Hour, time.Minute
		survivor := s.node()
		dead := s.node(survivor)
		s.want(dead)
		s.pass(sec)
		lost := dead.wants["id"].token
		survivor.frozen = noticesFor == 0
		dead.kill()
		s.pass(noticesFor)
		survivor.frozen = true

		holder := s.node()
		s.want(holder)
		s.pass(10 * sec)
		survivor.wake()
		holder.join(survivor)
		s.pass(2 * PeerTimeout)

		s.runsOn(holder)
		if token := holder.wants["id"].token; lost == 0 || token <= lost {
			t.Errorf("%s: the holder has the token %d, and the dead one had %d", name, token, lost)
		}
	}
}
