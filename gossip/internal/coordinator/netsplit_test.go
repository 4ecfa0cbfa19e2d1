package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// blip is the longest cut that starts no second child.
const blip = 25 * sec

// silence is how long the side with the quorum waits for an outsider, beyond the time to stop.
const silence = 5 * sec

// newSideSilence replaces silence if the nodes of the side have just started (rule Witnesses).
const newSideSilence = silence + PeerTimeout

// netsplit is a scenario whose children take a set time to stop when their lease lapses.
type netsplit struct {
	*scenario
	nodes    []*process // the coordinator first
	stopsIn  time.Duration
	lapsedAt time.Duration // of the first lease that has lapsed; zero if none has
}

// newNetsplit starts count nodes. unlike lists the hosts on which to set host.isUnlike.
func newNetsplit(t *testing.T, count, quorum int, seed uint64, unlike ...int) *netsplit {
	s := &netsplit{scenario: newScenario(t, count+1), stopsIn: stopWithin}
	s.setSeed(seed)
	for _, i := range unlike {
		s.hosts[i].isUnlike = true
	}
	s.quorum, s.onLapse = quorum, s.stopChild
	_, s.nodes = settledCluster(s.scenario, count)
	return s
}

func (s *netsplit) stopChild(p *process, _ Claim) {
	if s.lapsedAt == 0 {
		s.lapsedAt = s.now
	}
	s.after(s.stopsIn, func() {
		p.run(func() {
			s.release(p)
			s.want(p)
		})
	})
}

// wantAll makes one node the holder and all others its standbys, and lets a random time pass.
func (s *netsplit) wantAll(holder int) *process {
	s.wantInTurn(s.nodes[holder])
	s.wantInTurn(slices.Delete(slices.Clone(s.nodes), holder, holder+1)...)
	s.pass(sec + s.upTo(sec))
	return s.nodes[holder]
}

// cutOff separates each group of hosts from all other hosts.
func (s *netsplit) cutOff(groups ...[]int) {
	for _, group := range groups {
		for i := range s.cut {
			for j := range s.cut {
				s.cut[i][j] = s.cut[i][j] || slices.Contains(group, i) != slices.Contains(group, j)
			}
		}
	}
}

// reconnect ends the cuts between some hosts, whose nodes then find each other.
func (s *netsplit) reconnect(hosts ...int) {
	for _, i := range hosts {
		for _, j := range hosts {
			s.cut[i][j] = false
		}
	}
	for _, i := range hosts[1:] {
		s.nodes[i].join(s.nodes[hosts[0]])
	}
}

// untilItRunsBeside lets time pass until a node other than p has the id, and returns how much.
func (s *netsplit) untilItRunsBeside(p *process) time.Duration {
	s.t.Helper()
	start := s.now
	for !slices.ContainsFunc(s.holders(), func(q *process) bool { return q != p }) {
		if !s.next(start + 10*time.Minute) {
			s.t.Fatal("no other node has got the id")
		}
	}
	return s.now - start
}

func (s *netsplit) neverTwo() {
	s.t.Helper()
	if s.most > 1 {
		reportTotal(s.t, ruleOneHolder.Violationf("%d had the id at once", s.most))
	}
}

// cuts runs a test for some seeds of each cut. Host 0 has the coordinator.
type cuts map[string]struct {
	nodes, holder int
	groups        [][]int
}

func (all cuts) run(t *testing.T, withQuorum bool, test func(s *netsplit, holder *process)) {
	for name, cut := range all {
		t.Run(fmt.Sprintf("%s, quorum %t", name, withQuorum), func(t *testing.T) {
			t.Parallel()
			quorum := 0
			if withQuorum {
				quorum = cut.nodes/2 + 1
			}
			for seed := uint64(0); seed < max(*seeds/200, 2) && !t.Failed(); seed++ {
				s := newNetsplit(t, cut.nodes, quorum, seed)
				holder := s.wantAll(cut.holder)
				s.cutOff(cut.groups...)
				test(s, holder)
				if !t.Failed() {
					s.trace.Reset()
				}
			}
		})
	}
}

var (
	standbysCutOff = cuts{
		"one of three":                    {3, 0, [][]int{{2}}},
		"the coordinator of three":        {3, 2, [][]int{{0}}},
		"two of five":                     {5, 1, [][]int{{3, 4}}},
		"two of five and the coordinator": {5, 4, [][]int{{0, 1}}},
	}
	holderCutOff = cuts{
		"a follower":                      {3, 2, [][]int{{2}}},
		"the coordinator":                 {3, 0, [][]int{{0}}},
		"a follower with a standby":       {5, 3, [][]int{{3, 4}}},
		"a follower with its coordinator": {5, 4, [][]int{{0, 4}}},
	}
	allCutOff = cuts{"five": {5, 4, [][]int{{0}, {1}, {2}, {3}}}}
)

func TestBlipOfStandbysLeavesTheHolderAlone(t *testing.T) {
	for _, withQuorum := range []bool{false, true} {
		standbysCutOff.run(t, withQuorum, func(s *netsplit, holder *process) {
			s.pass(blip)
			s.heal()
			s.pass(patience)
			s.runsOn(holder)
			s.neverTwo()
			if s.lapsedAt != 0 {
				s.t.Errorf("the lease has lapsed at %v", s.lapsedAt)
			}
		})
	}
}

func TestSmallerSideTakesOverAfterItsWait(t *testing.T) {
	standbysCutOff.run(t, false, func(s *netsplit, holder *process) {
		if took := s.untilItRunsBeside(holder); took < 30*sec || took > 40*sec {
			s.t.Errorf("the smaller side has taken over after %v", took)
		}
	})
}

func TestLargerSideAndEitherOfTwoDoNotWait(t *testing.T) {
	test := func(s *netsplit, holder *process) {
		if took := s.untilItRunsBeside(holder); took > 8*sec {
			s.t.Errorf("the take-over has taken %v", took)
		}
	}
	holderCutOff.run(t, false, test)
	cuts{"the older of two": {2, 0, [][]int{{0}}}, "the younger of two": {2, 1, [][]int{{1}}}}.run(t, false, test)
}

func TestNodesThatHaveEndedDoNotMakeASideSmaller(t *testing.T) {
	s := newNetsplit(t, 4, 0, 1)
	holder := s.wantAll(0)
	s.nodes[1].kill()
	s.nodes[2].kill()
	s.pass(5 * sec)
	s.cutOff([]int{0})
	if took := s.untilItRunsBeside(holder); took > 8*sec {
		t.Errorf("the take-over has taken %v", took)
	}
}

// The standbys are a majority again before they have found the holder.
func TestHealStartsNoSecondChildThoughTheHolderIsFoundLast(t *testing.T) {
	allCutOff.run(t, false, func(s *netsplit, holder *process) {
		s.pass(blip)
		s.reconnect(0, 1, 2, 3)
		s.pass(2 * sec)
		s.reconnect(0, 1, 2, 3, 4)
		s.pass(patience)
		s.runsOn(holder)
		s.neverTwo()
	})
}

func TestHolderWithoutItsQuorumStopsBeforeTheNextStarts(t *testing.T) {
	holderCutOff.run(t, true, func(s *netsplit, holder *process) {
		s.untilItRunsBeside(holder)
		if gap := s.now - s.lapsedAt; s.lapsedAt == 0 || gap > stopWithin+5*sec {
			s.t.Errorf("the lease has lapsed at %v, and the next has begun at %v", s.lapsedAt, s.now)
		}
		s.pass(2 * patience)
		s.heal()
		s.pass(10 * sec)
		s.neverTwo()
		if all := s.holders(); len(all) != 1 || all[0] == holder {
			s.t.Errorf("in the end, the id is with %s", names(all))
		}
	})
}

func TestNoChildRunsWhileNoSideHasTheQuorum(t *testing.T) {
	allCutOff.run(t, true, func(s *netsplit, _ *process) {
		s.pass(PeerTimeout + stopWithin + TickEvery)
		for range 100 {
			if all := s.holders(); len(all) > 0 {
				s.t.Fatalf("after %v the id is with %s", s.now, names(all))
			}
			s.pass(sec)
		}
		s.heal()
		s.pass(5 * sec)
		if all := s.holders(); len(all) != 1 {
			s.t.Errorf("after the heal, the id is with %s", names(all))
		}
	})
}

func TestNoChildStartsBeforeTheQuorumIsThere(t *testing.T) {
	s := newNetsplit(t, 2, 3, 1)
	s.wantAll(1)
	s.pass(time.Minute)
	if s.most > 0 {
		t.Fatal("two nodes with a quorum of three have started a child")
	}
	s.node(s.nodes[0])
	s.pass(newSideSilence + stopWithin + 2*sec)
	s.runsOn(s.nodes[1])
}

func TestHolderStopsWhenTooManyNodesHaveEnded(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.wantAll(0)
	s.nodes[1].kill()
	s.nodes[2].kill()
	s.pass(PeerTimeout + stopWithin + TickEvery)
	if len(s.holders()) > 0 {
		t.Error("the last of three nodes still runs the child")
	}
}

func TestOtherSideWaitsForTheTimeToStopOfTheHolder(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin, s.stopsIn = 5*time.Minute, 5*time.Minute // longer than a peer is remembered
	s.wantInTurn(s.nodes[0])
	s.stopWithin = 0
	s.wantInTurn(s.nodes[1])
	s.pass(sec)
	s.cutOff([]int{0})
	s.untilItRunsBeside(s.nodes[0])
	s.neverTwo()
}

func TestLapsedLeaseIsKeptUntilItsChildHasStopped(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin, s.stopsIn = time.Minute, 20*sec
	holder := s.wantAll(2)
	s.cutOff([]int{2})
	s.pass(10 * sec)
	s.heal()
	s.untilItRunsBeside(holder)
	s.neverTwo()
	if late := s.now - (s.lapsedAt + s.stopsIn); late > moment {
		t.Errorf("the next lease has begun %v after the release", late)
	}
	if end := s.nodes[0].node.history.ends("id", nil)[0]; end.Reason != highlander.ReasonNoQuorum {
		t.Errorf("the lease has ended as %+v", end)
	}
}

// The other side has no record of the lease.
func TestOtherSideWaitsForALeaseThatBeganInTheNetsplit(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.cutOff([]int{0})
	s.wantInTurn(s.nodes[0], s.nodes[1])
	s.runsOn(s.nodes[0])
	s.untilItRunsBeside(s.nodes[0])
	s.neverTwo()
}

// The coordinator has missed the holder for long, but the holder has had its quorum for longer.
func TestNodeThatRegainsItsQuorumWaitsForMissingNodes(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin, s.stopsIn = time.Minute, time.Minute
	s.wantInTurn(s.nodes[1], s.nodes[2], s.nodes[0])
	s.cutOff([]int{0})
	s.pass(time.Minute)
	s.release(s.nodes[1]) // the coordinator has no record of the next lease
	s.want(s.nodes[1])
	s.pass(sec)
	holder := s.nodes[2]
	s.runsOn(holder)
	s.cutOff([]int{2})
	s.pass(40 * sec) // the follower no longer tells of the holder
	s.reconnect(0, 1)
	s.untilItRunsBeside(holder)
	s.neverTwo()
}

// The new node has a clock that is behind, so it becomes the coordinator.
func TestNewCoordinatorWaitsForAHolderThatItHasNeverMet(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin, s.stopsIn = 20*sec, 20*sec
	holder := s.wantAll(2)
	s.cutOff([]int{2})
	s.pass(8 * sec)
	s.hosts[3].skew = 0
	s.node(s.nodes[0])
	s.untilItRunsBeside(holder)
	s.neverTwo()
}

func TestOnlyTheIDsOfAMissingNodeWaitForIt(t *testing.T) {
	for missing, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			s := newNetsplit(t, 5, 3, 1)
			s.stopWithin = time.Minute
			s.wantInTurn(s.nodes[2], s.nodes[3], s.nodes[4])
			s.cutOff([]int{missing})
			s.pass(10 * sec)

			s.release(s.nodes[2])
			s.pass(moment)
			s.runsOn(s.nodes[3])
			s.nodes[3].kill()
			s.pass(moment)
			s.runsOn(s.nodes[4])
		})
	}
}

func TestIDsOfAMissingNodeMoveWhenAnotherNodeHasItsPort(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin = time.Hour
	holder := s.wantAll(2)
	holder.host.on = false
	holder.kill()
	s.pass(20 * sec)
	holder.host.on = true
	s.node(s.nodes[0])
	s.pass(2 * sec)
	s.runsOn(s.nodes[0])
}

func TestHolderStopsWhenTooManyNodesAreFrozen(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.wantAll(2)
	s.nodes[0].frozen, s.nodes[1].frozen = true, true
	s.pass(PeerTimeout + TickEvery)
	if s.lapsedAt == 0 {
		t.Error("the lease has not lapsed")
	}
}

func TestLeaseOfANodeThatWasFrozenIsNotExtended(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(2)
	holder.frozen = true
	s.pass(2 * PeerTimeout)
	holder.wake()
	if s.lapsedAt != s.now {
		t.Errorf("the node woke at %v, and its lease has lapsed at %v", s.now, s.lapsedAt)
	}
}

func TestNodeWithAHigherQuorumThanItsCoordinatorKeepsNoID(t *testing.T) {
	s := newNetsplit(t, 2, 0, 1)
	s.stopsIn, s.quorum = 0, 3
	strict := s.node(s.nodes[0])
	s.pass(5 * sec)
	s.wantInTurn(s.nodes[0], strict)
	s.nodes[1].kill()
	s.pass(10 * sec)

	s.release(s.nodes[0])
	s.pass(sec)
	if history := s.nodes[0].node.history.ends("id", nil); s.lapsedAt == 0 || len(s.holders()) > 0 || len(history) != 2 {
		t.Errorf("the id is with %q, with the history %+v; want one lease that has lapsed at once", names(s.holders()), history)
	}
}

func TestCoordinatorWithoutItsQuorumGrantsNothing(t *testing.T) {
	s := newNetsplit(t, 1, 3, 1)
	s.quorum = 0
	s.want(s.node(s.nodes[0]))
	s.pass(10 * sec)
	if s.most > 0 {
		t.Error("a node without a quorum has got the id")
	}
}

func TestSaveWithoutTheQuorumFailsWhenTheLeaseExpires(t *testing.T) {
	for name, c := range map[string]struct {
		side  []int // the holder first
		after time.Duration
	}{
		"a coordinator that waits for its followers": {side: []int{0}},
		"a follower with its coordinator":            {side: []int{1, 0}, after: PeerTimeout + TickEvery},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNetsplit(t, 5, 3, 1)
			s.stopWithin, s.stopsIn = 20*sec, time.Hour
			p := s.wantAll(c.side[0])
			var results []Result
			s.onReady = func(_ *process, r Ready) { results = append(results, r.Results...) }
			s.cutOff(c.side)
			s.pass(c.after)
			p.input(func() { p.node.Save(p.wants["id"].number, hooks.MainSlot, []byte("late")) })
			s.pass(PeerTimeout + s.stopWithin + TickEvery)
			if len(results) != 1 || !errors.Is(results[0].Err, highlander.ErrLeaseLost) {
				t.Errorf("the save has the results %+v", results)
			}
		})
	}
}

// The holder saves until its lease lapses, also with the nodes that are cut off with it.
func TestNextHolderLoadsEverySaveThatWasConfirmedWithAQuorum(t *testing.T) {
	holderCutOff.run(t, true, func(s *netsplit, holder *process) {
		var confirmed, loaded string
		saves := map[uint64]string{}
		s.onReady = func(p *process, r Ready) {
			for _, result := range r.Results {
				if p != holder {
					loaded = string(result.Data)
				} else if result.Err == nil {
					confirmed = saves[result.Seq]
				}
			}
		}
		for s.lapsedAt == 0 {
			data := s.now.String()
			holder.input(func() { saves[holder.node.Save(holder.wants["id"].number, hooks.MainSlot, []byte(data))] = data })
			s.pass(sec / 2)
		}

		s.untilItRunsBeside(holder)
		next := s.holders()[0]
		loaded = "nothing"
		next.input(func() { next.node.Load(next.wants["id"].number, hooks.MainSlot) })
		s.pass(sec)
		if loaded != confirmed {
			reportTotal(s.t, ruleSaves.Violationf("the next holder has loaded %q, and %q was confirmed", loaded, confirmed))
		}
	})
}

// The stall leaves the successor without a group, so the Hellos of its follower look foreign. They
// name the dead coordinator for 30 s.
func TestStalledSuccessorDoesNotKeepElectingTheDeadCoordinator(t *testing.T) {
	for seed := range uint64(5) {
		s := newNetsplit(t, 3, 2, seed)
		holder, successor := s.wantAll(0), s.nodes[1]
		holder.host.on = false
		holder.kill()
		successor.frozen = true
		s.after(1500*ms, successor.wake)
		if took := s.untilItRunsBeside(holder); took > 10*sec {
			t.Fatalf("seed %d: the take-over has taken %v", seed, took)
		}
		s.trace.Reset()
	}
}
