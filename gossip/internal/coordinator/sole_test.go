package coordinator

import (
	"slices"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// moveTo cuts a node off from all hosts but one.
func (s *netsplit) moveTo(i, other int) {
	s.cutOff([]int{i})
	s.setLink(i, other, false)
}

// holdBack delays what the coordinator sends to p on its current stream, until resume is called.
func (s *netsplit) holdBack(p *process) (resume func()) {
	e := p.ends[p.node.Upstream()]
	e.accepted = false
	return func() { e.accepted = true }
}

func (s *netsplit) until(what string, done func() bool) {
	s.t.Helper()
	for deadline := s.now + time.Minute; !done(); {
		if !s.next(deadline) {
			s.t.Fatalf("waited in vain for %s", what)
		}
	}
}

// The old coordinator could grant the id too, if the holder went back to it.
func TestNewCoordinatorGrantsNothingWhileTheOldOneHasItsQuorum(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	old, holder := s.nodes[0], s.wantAll(2)
	s.cutOffAtOnce(0)
	s.pass(2500 * ms)
	s.release(holder)
	s.untilItRunsBeside(holder)
	if lapseAt := old.node.LeasesLapseAt(); s.now < lapseAt {
		t.Errorf("the id was granted at %v, and the old coordinator had its quorum until %v", s.now, lapseAt)
	}
}

// The first Hello of a follower may be seconds old when the last one arrives.
func TestNewCoordinatorAsksAllFollowersAgain(t *testing.T) {
	for name, meanwhile := range map[string]func(s *netsplit){
		"nothing happens": nil,
		"a node joins":    func(s *netsplit) { s.node(s.nodes[1]) },
		"a node ends":     func(s *netsplit) { s.nodes[3].kill() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newNetsplit(t, 5, 3, 1)
			holder, next, late := s.wantAll(0), s.nodes[1], s.nodes[2]
			holder.kill()
			s.until("a new stream", func() bool { return late.node.Coordinator().Name == next.name })
			resume := s.holdBack(late)
			s.pass(300 * ms)
			changedAt := longAgo
			if meanwhile != nil {
				changedAt = s.now
				meanwhile(s)
			}
			if s.pass(300 * ms); len(s.holders()) > 0 {
				t.Fatal("the id was granted before all followers had answered")
			}

			resume()
			s.untilItRunsBeside(holder)
			if at := next.node.members.find(s.nodes[4].name).follower.helloAt; at < changedAt {
				t.Errorf("the id was granted with a Hello from %v, before the change at %v", at, changedAt)
			}
		})
	}
}

// The frozen follower may have had another coordinator, and only look slow behind a proxy.
func TestCoordinatorThatRegainsItsQuorumDoesNotSkipASlowNode(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(0)
	s.nodes[1].frozen, s.nodes[2].frozen = true, true
	s.pass(PeerTimeout + stopWithin + sec)
	s.nodes[1].wake()
	if s.pass(silence + stopWithin + 5*sec); len(s.holders()) > 0 {
		t.Error("the id was granted without the claims of the slow node")
	}
	s.nodes[2].wake()
	s.untilItRunsBeside(holder)
}

// The older node has a clock that is behind. It has granted ids until it was cut off.
func TestCoordinatorThatHasFollowedAnotherIsNoLongerSole(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.hosts[3].skew = 0
	older := s.node(s.nodes[0])
	if s.pass(5 * sec); s.nodes[0].node.outsiders.isSole() || !older.node.outsiders.isSole() {
		t.Error("the wrong node is the sole coordinator")
	}
}

// The third host may have a coordinator that neither of the new nodes has heard of.
func TestNewSideIsSoleOnlyAfterATimeOut(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.cutOff([]int{0})
	s.nodes[1].kill()
	s.nodes[2].kill()
	s.onReady = func(p *process, _ Ready) {
		if p != s.nodes[0] && p.node.outsiders.isSole() && s.now < s.nodes[0].node.LeasesLapseAt() {
			t.Fatalf("%s is sole at %v, while the old coordinator has its quorum", p.name, s.now)
		}
	}
	s.restart(1, 0)
	s.restart(2, 0)
	s.until("a sole coordinator", s.nodes[1].node.outsiders.isSole)
}

func TestHelloFromAnUnknownGroupMeansThatThereWasARival(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	coordinator, follower := s.nodes[0].node, s.nodes[1].node.members.self.Peer
	for _, group := range []string{"", s.nodes[0].name, s.nodes[2].name, "a coordinator with another quorum"} {
		coordinator.Receive(coordinator.Accept(), Message{Hello: &Hello{From: follower, Group: group}, Clock: coordinator.Clock()})
		if want := group != "a coordinator with another quorum"; coordinator.outsiders.isSole() != want {
			t.Errorf("after a Hello from the group %q, isSole is %t", group, !want)
		}
	}
}

// The second host gives the third a quorum, and then returns to the first without a memory of that.
func TestHostThatRestartsAcrossANetsplitStartsNoSecondChild(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.wantAll(0)
	s.cutOff([]int{2})
	s.pass(time.Minute)
	for _, other := range []int{2, 0, 2} {
		s.nodes[1].kill()
		s.pass(moment)
		s.moveTo(1, other)
		s.restart(1, 100*ms)
		s.pass(30 * sec)
		if s.neverTwo(); len(s.holders()) != 1 {
			t.Fatalf("the id is with %q", names(s.holders()))
		}
	}
}

// The first node never loses its quorum, and takes the restarts for a deploy.
func TestHostThatVisitsTheOtherSideBetweenTwoRestartsStartsNoSecondChild(t *testing.T) {
	for visit := 500 * ms; visit < 2*PeerTimeout; visit += 500 * ms {
		s := newNetsplit(t, 3, 2, 1)
		s.stopWithin, s.stopsIn = ms, ms
		s.wantAll(0)
		s.cutOff([]int{2})
		s.pass(time.Minute)
		for _, other := range []int{2, 0, 2, 0} {
			s.nodes[1].kill()
			s.pass(moment)
			s.moveTo(1, other)
			s.restart(1, 0)
			s.pass(visit)
		}
		s.pass(20 * sec)
		if s.neverTwo(); t.Failed() {
			t.Fatalf("with visits of %v", visit)
		}
		s.trace.Reset()
	}
}

// The follower misses that the third host returns and gets the id.
func TestFollowerThatHasMissedAnAnnouncementDoesNotTakeARestartForADeploy(t *testing.T) {
	for name, end := range map[string]func(s *netsplit, coordinator *process){
		"a kill without a proof": func(s *netsplit, coordinator *process) {
			coordinator.kill()
			s.moveTo(0, 1)
		},
		"a proved kill": func(s *netsplit, coordinator *process) {
			s.moveTo(0, 1)
			coordinator.kill()
		},
		"a stop after the stream has broken": func(s *netsplit, coordinator *process) {
			follower := s.nodes[1]
			s.loseStream(follower)
			coordinator.kill()
			follower.input(func() { follower.node.Leaving(coordinator.name) })
			s.moveTo(0, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNetsplit(t, 3, 2, 1)
			s.wantInTurn(s.nodes[0])
			s.cutOff([]int{2})
			s.pass(time.Minute)

			s.moveTo(0, 2)
			s.restart(2, 0)
			s.release(s.nodes[0])
			s.pass(moment)
			s.runsOn(s.nodes[2])

			s.nodes[0].hasUnreadData = true
			end(s, s.nodes[0])
			s.restart(0, moment)
			s.untilItRunsBeside(s.nodes[2])
			s.neverTwo()
		})
	}
}

func TestIDOfAMissingHolderWaitsThoughItIsForgotten(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	coordinator, holder := s.nodes[0], s.wantAll(2)
	s.cutOffAtOnce(2)
	s.pass(2 * sec)
	coordinator.input(func() {
		if err := coordinator.node.Forget("id"); err != nil {
			t.Fatal(err)
		}
	})
	s.untilItRunsBeside(holder)
	s.neverTwo()
}

func TestSideIsSettledUntilANodeGoesMissingOrTheQuorumEnds(t *testing.T) {
	m, clk := newMembers(Peer{Name: "self"}, 0), clock{now: 10 * sec}
	report := Message{Clock: clk.cluster(), Contacts: &Contacts{CompleteSince: 1}}
	for name, c := range map[string]struct {
		quorumUntil, want time.Duration
		isMissing         bool
	}{
		"with its quorum":     {quorumUntil: 14 * sec, want: 14 * sec},
		"before its quorum":   {want: 11 * sec},
		"with a missing node": {quorumUntil: 14 * sec, isMissing: true, want: longAgo},
	} {
		out := newOutsiders(PeerTimeout)
		if out.receiveFromCoordinator(report, &m, clk); c.isMissing {
			out.add(newPeer(Peer{Name: "other"}, 0), 9*sec, false, clk.now)
		}
		if out.keepSettled(c.quorumUntil, clk.now); out.settledUntil != c.want {
			t.Errorf("%s, a node is settled until %v, want %v", name, out.settledUntil, c.want)
		}
	}
}

// The stream looks open to the standby, because a proxy accepts its connections to the coordinator.
func TestGrantFromBeforeALapseIsNotUsed(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.proxy = true
	coordinator, standby := s.nodes[0], s.nodes[2]
	s.wantInTurn(coordinator, standby, s.nodes[1])
	resume := s.holdBack(standby)
	s.release(coordinator)
	s.cutOff([]int{2})
	coordinator.input(func() { coordinator.node.timeOut(coordinator.node.members.find(standby.name)) })
	s.untilItRunsBeside(standby)

	s.setLink(1, 2, false)
	s.until("the quorum", standby.node.quorum.sustainsLeases)
	s.setLink(0, 2, false)
	resume()
	s.pass(sec)
	s.neverTwo()
}

func TestStarvedHolderThatReadsItsLastAnswerLateIsAwaited(t *testing.T) {
	for name, restarts := range map[string]bool{"by its witnesses": false, "by their successors": true} {
		t.Run(name, func(t *testing.T) {
			s := newNetsplit(t, 3, 2, 1)
			holder := s.wantAll(2)
			holder.input(holder.node.Starved)
			s.onReady = func(p *process, r Ready) { holder.frozen = holder.frozen || p == holder && len(r.Ping) > 0 }
			s.until("a ping", func() bool { return holder.frozen })
			s.onReady = nil
			s.after(3*sec, holder.wake)
			s.pass(moment)
			if s.cutOffAtOnce(2); restarts {
				s.nodes[1].kill()
				s.restart(0, 0)
				s.restart(1, 0)
			}
			s.untilItRunsBeside(holder)
			s.neverTwo()
		})
	}
}

// Behind a proxy, no stream goes around the broken link, and the second host keeps up the quorum of both others.
func TestWorkGoesOnThroughALastingCutBetweenTwoHosts(t *testing.T) {
	for name, events := range map[string][]func(s *netsplit){
		"the coordinator loses its quorum": {func(s *netsplit) {
			s.nodes[0].frozen = true
			s.pass(PeerTimeout + sec)
			s.nodes[0].wake()
		}},
		"a deploy": {
			func(s *netsplit) { s.restart(0, 100*ms) },
			func(s *netsplit) { s.restart(1, 100*ms) },
			func(s *netsplit) { s.restart(2, 100*ms) },
			func(s *netsplit) { s.restart(0, 100*ms) },
		},
	} {
		for first := range 3 {
			s := newNetsplit(t, 3, 2, 1)
			s.proxy = true
			s.wantAll(first)
			s.setLink(0, 2, true)
			s.loseStream(s.nodes[2])
			s.pass(2 * patience)
			for i, event := range events {
				event(s)
				s.pass(2 * patience)
				if s.neverTwo(); len(s.holders()) != 1 {
					t.Fatalf("%s, step %d: the id of node %d is with %q", name, i, first, names(s.holders()))
				}

				holder := s.holders()[0]
				s.release(holder)
				s.want(holder)
				s.until("a hand-over", func() bool { return len(s.holders()) == 1 })
			}
			s.trace.Reset()
		}
	}
}

func TestWhichFreeIDsWaitForAnOutsider(t *testing.T) {
	const contactAt, soleSince, now = 10 * sec, 20 * sec, 21 * sec
	const wait = contactAt + silence + time.Minute
	held := Record{Last: LastLease{Node: "outsider"}}
	heldEarlier := Record{Last: LastLease{Node: "other"}, Ends: []End{{Node: "outsider", Guessed: true}}}
	for name, c := range map[string]struct {
		isListed bool
		leases   map[string]time.Duration
		record   Record
		since    time.Duration // see vacancy
		want     time.Duration
	}{
		"one in its record":                     {isListed: true, record: held, want: wait},
		"one that it had on the list":           {isListed: true, leases: map[string]time.Duration{"id": 2 * time.Minute}, want: wait + time.Minute},
		"none that another node has held since": {isListed: true, record: heldEarlier, want: longAgo},
		"one whose end is only a guess":         {record: heldEarlier, since: 15 * sec, want: wait},
		"no other, if its leases are known":     {isListed: true, want: longAgo},
		"one that was free before it lapsed":    {since: 13 * sec, want: wait},
		"none that was held afterwards":         {since: 15 * sec, want: longAgo},
	} {
		out := newOutsiders(PeerTimeout)
		out.completeSince, out.soleSince = longAgo, soleSince
		out.known = []outsider{{name: "outsider", contactAt: contactAt, isListed: c.isListed, leases: c.leases}}
		if got := out.stoppedBy(vacancy{"id", c.record, c.since, time.Minute}, now); got != c.want {
			t.Errorf("%s: the grant waits until %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyTheSoleCoordinatorKnowsTheLeasesOfAFollowerThatTimesOut(t *testing.T) {
	out, follower := newOutsiders(PeerTimeout), newPeer(Peer{Name: "follower"}, 0)
	isListed := func() bool { return out.known[0].isListed }
	if out.add(follower, sec, true, sec); isListed() {
		t.Error("a contested coordinator knows the leases")
	}
	out.standing = sole
	if out.add(follower, sec, true, sec); !isListed() {
		t.Error("the sole coordinator does not know the leases")
	}
	if out.noteRival(); isListed() {
		t.Error("the coordinator knows what its rival has granted")
	}
}

// A follower answers such a node again as soon as it no longer has to shun it.
func TestAnswerToALapsedOutsiderDoesNotDelayTheSoleCoordinator(t *testing.T) {
	for standing, want := range map[standing]time.Duration{sole: sec, contested: 9 * sec} {
		out, o := outsiders{standing: standing}, outsider{contactAt: sec, hasLapsed: true}
		if out.noteContact(&o, 9*sec, false); o.contactAt != want {
			t.Errorf("with the standing %d, the last contact is at %v, want %v", standing, o.contactAt, want)
		}
	}
}

// Any other node may yet find that it has missed an announcement.
func TestOnlyTheSoleCoordinatorSaysThatItIsSettled(t *testing.T) {
	m, q, clk := newMembers(Peer{Name: "self"}, 0), newQuorum(3, PeerTimeout), clock{now: 10 * sec}
	out := newOutsiders(PeerTimeout)
	out.receiveFromCoordinator(Message{Clock: clk.cluster(), Contacts: &Contacts{CompleteSince: 1}}, &m, clk)
	if r := out.report(&m, &q, clk); r.CompleteSince != 0 {
		t.Errorf("it reports %+v", r)
	}
}

// Another node may get the id while the holder or the coordinator is frozen.
func TestVacancyIsDatedAtTheLastTimeAtWhichTheLeaseWasValid(t *testing.T) {
	for name, end := range map[string]func(s *netsplit, coordinator, holder *process) (validUntil time.Duration){
		"a frozen holder releases it": func(s *netsplit, _, holder *process) time.Duration {
			lapseAt := holder.node.LeasesLapseAt()
			holder.frozen = true
			holder.run(func() { s.release(holder) })
			s.pass(10 * sec)
			holder.wake()
			return lapseAt
		},
		"a frozen coordinator reads the release": func(s *netsplit, coordinator, holder *process) time.Duration {
			coordinator.frozen = true
			s.after(10*sec, coordinator.wake)
			s.release(holder)
			return s.now
		},
		"the next coordinator has had no stream with it": func(s *netsplit, coordinator, holder *process) time.Duration {
			grantedAt := s.now
			s.pass(sec)
			coordinator.frozen = true
			s.after(10*sec, coordinator.wake)
			s.pass(sec)
			holder.kill()
			return grantedAt
		},
		"a frozen coordinator reads the last heartbeat": func(s *netsplit, coordinator, holder *process) time.Duration {
			s.hosts[3].isUnlike = true // the coordinator cannot step back beside that node
			s.node(coordinator)
			s.pass(sec)
			coordinator.frozen = true
			s.after(10*sec, coordinator.wake)
			s.pass(sec)
			holder.kill()
			return s.now
		},
	} {
		s := newNetsplit(t, 3, 2, 1)
		s.stopsIn = time.Hour
		coordinator, holder := s.nodes[0], s.nodes[2]
		s.wantInTurn(holder)
		want := end(s, coordinator, holder)
		s.pass(20 * sec)
		n := coordinator.node
		if got := n.history.vacancyFor(&claim{ID: "id"}, &n.members, n.clock).since; (got - want).Abs() > sec {
			t.Errorf("%s: the id has been free since %v, want %v", name, got, want)
		}
	}
}

func TestLapsedLeaseWithoutHeldUntilDoesNotDateTheVacancy(t *testing.T) {
	m := newMembers(Peer{Name: "self"}, 0)
	for reason, want := range map[highlander.Reason]time.Duration{highlander.ReasonStopped: 5 * sec, highlander.ReasonNoQuorum: longAgo} {
		h := newHistory(newTable())
		h.table.merge(Record{ID: "id", Ends: []End{{Node: "frozen", Time: int64(5 * sec), Reason: reason}}}, 0)
		if got := h.vacancyFor(&claim{ID: "id"}, &m, clock{}).since; got != want {
			t.Errorf("after the end %q, the id has been free since %v, want %v", reason, got, want)
		}
	}
}

// The host has been dead for a while, so only a host that no node has met can hold the id.
func TestSlowRestartBesideADeadHostWaitsForALimitedTime(t *testing.T) {
	for _, timeToStop := range []time.Duration{stopWithin, 365 * 24 * time.Hour} {
		for _, holder := range []int{0, 1} {
			s := newNetsplit(t, 3, 2, 1)
			s.stopWithin = timeToStop
			s.wantAll(holder)
			s.cutOff([]int{2})
			s.pass(time.Minute)
			s.restart(1, 3*PeerTimeout)
			want := newSideSilence + min(timeToStop, maxUnknownStop)
			if took := s.untilItRunsBeside(nil); (took - want).Abs() > sec {
				t.Errorf("with %v to stop, the id of node %d has a holder after %v, want %v", timeToStop, holder, took, want)
			}
		}
	}
}

// A process with much memory is silent for a while before its kernel closes its connections.
func TestSlowDeathOfTheCoordinatorJustAfterADeployCostsNoWait(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(0)
	s.restart(1, 0)
	s.restart(2, 0)
	s.pass(sec)
	holder.frozen, holder.hasUnreadData = true, true
	s.pass(1500 * ms)
	holder.kill()
	if took := s.untilItRunsBeside(holder); took > moment {
		t.Errorf("the take-over has taken %v", took)
	}
}

func TestWaitIsExtendedByTheEndOfASiblingThatMayHaveMetTheHolder(t *testing.T) {
	holder := Peer{Name: "holder", Addr: "10.0.0.1:7946", HostID: "h1"}
	const ifStarved = 14*sec + PeerTimeout
	for name, c := range map[string]struct {
		sibling peer
		want    time.Duration
	}{
		"an old one":                      {peer{arrivedAt: 5 * sec}, ifStarved},
		"a new one":                       {peer{arrivedAt: 13 * sec}, 10 * sec},
		"a new one that names the holder": {peer{arrivedAt: 13 * sec, follower: follower{named: []Peer{holder}}}, ifStarved},
		"one on the holder's host":        {peer{Addr: "10.0.0.1:7947", HostID: "h1"}, 14 * sec},
	} {
		out := newOutsiders(PeerTimeout)
		out.add(newPeer(holder, 0), 10*sec, true, 12*sec)
		if c.sibling.HostID == "" {
			c.sibling.HostID = "h2"
		}
		if out.noteSiblingLost(&c.sibling, 14*sec, nil); out.known[0].contactAt != c.want {
			t.Errorf("after the end of %s, the last contact is at %v, want %v", name, out.known[0].contactAt, c.want)
		}
	}
}

func TestDeadHostWithSeveralNodesIsReplacedAsSoonAsAnyOther(t *testing.T) {
	for _, holder := range []int{0, 1, 20, 21} {
		f := newSharedFleet(t, 2)
		nodes := f.bootAll(0, 1, 10, 11, 20, 21)
		f.queue(nodes[holder], nodes[10])
		f.isolate(holder / 10)
		f.pass(silence + sec)
		if l := nodes[10].wants["id"]; !l.has {
			t.Errorf("the standby has not replaced node %d", holder)
		}
	}
}

func TestProgramThatKeepsCrashingDoesNotPreventATakeOver(t *testing.T) {
	f := newSharedFleet(t, 2)
	nodes := f.bootAll(0, 10, 20)
	f.queue(nodes[0], nodes[10])
	f.isolate(0)
	for range 20 {
		p := f.start(f.hosts[11], f)
		p.join(nodes[10])
		f.pass(sec)
		p.kill()
	}
	if l := nodes[10].wants["id"]; l == nil || !l.has {
		t.Error("the standby has not taken over")
	}
}

func TestSiblingThatHasEndedMayHaveAnsweredTheHolder(t *testing.T) {
	f := newSharedFleet(t, 2)
	nodes := f.bootAll(0, 10, 11, 20)
	coordinator := nodes[0].node
	f.isolate(2)
	f.pass(sec)
	endedAt := f.now
	f.leave(nodes[11])
	f.pass(5 * sec)
	if known := coordinator.outsiders.known; len(known) != 1 || known[0].contactAt < endedAt+PeerTimeout {
		t.Errorf("the outsiders are %+v, want one with a contact one time-out after %v", known, endedAt)
	}
}

// The holder gets answers from the second host until it freezes. Its sibling then gives the first host a quorum.
func TestFrozenNodeWhoseHostChangesSidesHasHadItsQuorumUntilItFroze(t *testing.T) {
	f := newSharedFleet(t, 2)
	nodes := f.bootAll(0, 10, 20, 21)
	coordinator, holder := nodes[0].node, nodes[20]
	f.isolate(0)
	f.pass(3 * sec)
	holder.frozen = true
	frozenAt := f.now
	f.isolate(1)
	f.pass(2 * patience)

	i := slices.IndexFunc(coordinator.outsiders.known, func(o outsider) bool { return o.name == holder.name })
	if i < 0 || coordinator.outsiders.known[i].contactAt < frozenAt {
		t.Errorf("the outsiders are %+v, want the frozen node with a contact at %v", coordinator.outsiders.known, frozenAt)
	}
}

func TestHangUpIsEvidenceUntilTheNodeShowsLife(t *testing.T) {
	for livesFor, want := range map[time.Duration]bool{moment: true, 2 * sec: false} {
		s := newNetsplit(t, 3, 2, 1)
		coordinator, p := s.nodes[0], s.nodes[2]
		coordinator.input(func() { coordinator.node.HungUp(p.name) })
		s.pass(livesFor)
		p.hasUnreadData, p.lacksLifelines = true, true
		p.kill()
		if s.pass(sec); coordinator.node.HasEnded(p.name) != want {
			t.Errorf("with a hang-up %v before the refusal, HasEnded is %t", livesFor, !want)
		}
	}
}

func TestKillThatResetsTheStreamsIsProvedByTheLifelines(t *testing.T) {
	for i := range 3 {
		for _, hasLifelines := range []bool{true, false} {
			s := newNetsplit(t, 3, 2, 1)
			holder := s.wantAll(i)
			holder.hasUnreadData, holder.lacksLifelines = true, !hasLifelines
			holder.kill()
			if took := s.untilItRunsBeside(holder); (took < moment) != hasLifelines {
				t.Errorf("with lifelines: %t, the take-over from node %d has taken %v", hasLifelines, i, took)
			}
		}
	}
}

func TestNextCoordinatorTellsANodeWithoutALifelineOfTheDeath(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	holder := s.wantAll(0)
	holder.hasUnreadData = true
	s.loseStream(s.nodes[2])
	holder.kill()
	if took := s.untilItRunsBeside(holder); took > moment {
		t.Errorf("the take-over has taken %v", took)
	}
}

// A clean stop must not count as a death, which placement holds against the host.
func TestOnlyAKilledPredecessorIsPassedOn(t *testing.T) {
	for isKilled, want := range map[bool]string{true: "n001", false: ""} {
		s := newNetsplit(t, 3, 2, 1)
		if !isKilled {
			s.nodes[0].sayGoodbye()
		}
		s.nodes[0].kill()
		s.pass(moment)
		if got := s.nodes[1].node.DeadPredecessor(); got != want {
			t.Errorf("killed: %t; the dead predecessor is %q, want %q", isKilled, got, want)
		}
	}
}

func TestSinceWhenAHostRemembersItsAnswers(t *testing.T) {
	for name, c := range map[string]struct {
		returnedAt, silentSince, want time.Duration
	}{
		"a new node":                 {want: 10*sec + PeerTimeout},
		"a node that has returned":   {returnedAt: 30 * sec, want: 30 * sec},
		"a node that owes its Hello": {silentSince: 30 * sec, want: 30*sec + PeerTimeout},
	} {
		m := newMembers(Peer{Name: "self"}, 0)
		p := m.markListed(Peer{Name: "other", Born: 1}, 10*sec)
		if c.returnedAt != 0 {
			m.markGone(p, 20*sec)
			m.markListed(p.Peer, c.returnedAt)
		}
		p.follower.claimsKnown, p.contact.contactAt = c.silentSince == 0, c.silentSince
		if got := m.remembersSince(siblings{p}, PeerTimeout); got != c.want {
			t.Errorf("%s remembers since %v, want %v", name, got, c.want)
		}
	}
}

// A program that keeps crashing would otherwise keep the shunned node from lapsing.
func TestEndedSiblingHasNotAnsweredAShunnedNode(t *testing.T) {
	out, shunned := newOutsiders(PeerTimeout), newPeer(Peer{Name: "shunned"}, 0)
	out.shunnedSince = map[string]time.Duration{shunned.Name: 10 * sec}
	out.noteSiblingLost(newPeer(Peer{Name: "sibling"}, 0), 30*sec, []*peer{shunned})
	if got, want := out.lastAnswer(shunned, 30*sec), 10*sec+PeerTimeout; got != want {
		t.Errorf("its last answer counts from %v, want %v", got, want)
	}
}

// confirmations returns the times at which p's saves are confirmed from now on.
func (s *netsplit) confirmations(p *process) *[]time.Duration {
	times := new([]time.Duration)
	s.onReady = func(q *process, r Ready) {
		if q == p && slices.ContainsFunc(r.Results, func(result Result) bool { return result.Err == nil }) {
			*times = append(*times, s.now)
		}
	}
	return times
}

// The old coordinator would serve a load without the save, if it learned that the holder has ended.
func TestNewCoordinatorConfirmsNoSaveWhileTheOldOneHasItsQuorum(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	old, holder := s.nodes[0], s.wantAll(2)
	confirmedAt := s.confirmations(holder)
	s.cutOffAtOnce(0)
	holder.input(func() { holder.node.Save(holder.wants["id"].number, hooks.MainSlot, []byte("1")) })
	s.until("another sole coordinator", s.nodes[1].node.outsiders.isSole)
	if lapseAt := old.node.LeasesLapseAt(); len(*confirmedAt) > 0 || s.now < lapseAt {
		t.Errorf("the save was confirmed at %v, and the old coordinator had its quorum until %v", *confirmedAt, lapseAt)
	}
	if s.pass(10 * ms); len(*confirmedAt) == 0 {
		t.Error("the sole coordinator has not confirmed the save at once")
	}
}

// The save began before the coordinator lost its quorum. The other side grants the id when that lease has expired.
func TestCoordinatorThatRegainsItsQuorumConfirmsNoOpenSaveBesideAnother(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	s.stopWithin, s.stopsIn = 20*sec, time.Hour
	holder, other := s.wantAll(0), s.nodes[1]
	confirmedAt := s.confirmations(holder)
	s.cutOff([]int{0})
	holder.input(func() { holder.node.Save(holder.wants["id"].number, hooks.MainSlot, []byte("1")) })
	s.until("another sole coordinator", other.node.outsiders.isSole)
	s.moveTo(2, 0)
	s.nodes[2].join(holder)
	s.until("the confirmation", func() bool { return len(*confirmedAt) > 0 })
	if lapseAt := other.node.LeasesLapseAt(); s.now < lapseAt {
		t.Errorf("the save was confirmed at %v, and the other coordinator had its quorum until %v", s.now, lapseAt)
	}
}

// The third host restarts and gets the id. The second misses that, and learns only that the old process has ended.
func TestNextCoordinatorThatFindsAFollowerEndedWaitsForItsReplacement(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	old, next, replaced := s.nodes[0], s.nodes[1], s.nodes[2]
	s.wantInTurn(old)
	s.holdBack(next)
	s.setLink(1, 2, true)
	s.restart(2, 0)
	s.release(old)
	s.pass(moment)
	s.runsOn(s.nodes[2])

	s.cutOff([]int{2})
	s.restart(0, moment)
	s.until("the next coordinator", next.node.members.isCoordinator)
	next.input(func() { next.node.Leaving(replaced.name) })
	s.untilItRunsBeside(s.nodes[2])
	s.neverTwo()
}

// The follower knows only what its last coordinator has told it, and that one may have granted ids since.
func TestCoordinatorIsNotSettledByAFollower(t *testing.T) {
	s := newNetsplit(t, 3, 2, 1)
	coordinator, follower := s.nodes[0].node, s.nodes[1].node.members.self.Peer
	coordinator.outsiders.unsettle()
	hello := Message{Hello: &Hello{From: follower}, Clock: coordinator.Clock(), Contacts: &Contacts{CompleteSince: 1}}
	if coordinator.Receive(coordinator.Accept(), hello); coordinator.outsiders.isSettled(coordinator.clock.now) {
		t.Error("the coordinator is settled")
	}
}

// While the nodes of two hosts sleep, a sibling of the first sleeping node forms a quorum with the third
// host, and then ends.
func TestNodeThatHasSleptIsNoWitness(t *testing.T) {
	for _, bothSleep := range []bool{false, true} {
		s := &netsplit{scenario: newScenario(t, 6)}
		s.ports, s.quorum, s.patience, s.stopWithin = 2, 2, 6*sec, 5*sec
		for _, h := range s.hosts {
			h.skew = time.Hour
		}
		startAt := func(host int, others ...*process) *process {
			p := s.start(s.hosts[host], s.scenario)
			p.joined = true
			for _, other := range others {
				p.join(other)
			}
			s.pass(sec)
			return p
		}
		a := startAt(0)
		b := startAt(2, a)
		c := startAt(4, a, b)
		s.pass(15 * sec)
		c.sayGoodbye()
		c.kill()
		s.pass(30 * sec)

		a.frozen, b.frozen = true, bothSleep
		s.cutOff([]int{2, 3})
		s.pass(10 * sec)
		c = startAt(4)
		sibling := startAt(1, c)
		s.want(c)
		s.until("the third host has the id", func() bool { return c.wants["id"].has })

		sibling.kill()
		for i := range s.cut {
			clear(s.cut[i])
		}
		s.cutOff([]int{4, 5})
		s.onLapse = func(p *process, _ Claim) { s.after(10*ms, func() { p.run(func() { s.release(p) }) }) }
		a.wake()
		b.wake()
		s.want(b)
		s.until("the second host has the id", func() bool { return b.wants["id"].has })
		if holders := s.holders(); len(holders) > 1 {
			t.Errorf("both nodes have slept: %t; the holders are %v", bothSleep, names(holders))
		}
	}
}
