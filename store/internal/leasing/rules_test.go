package leasing

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

// Each test here tells what a rule of the protocol is for, and fails without it. The
// rules are in docs/design/server-protocol.md.

const (
	ttl  = 12 * time.Second
	soon = 50 * time.Millisecond
)

// begin begins a script in which a runs the child, and b waits for it.
func begin(t *testing.T) (s *script, a, b *actor) {
	s = newScript(t)
	a, b = s.start("a"), s.start("b")
	a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	s.expect("a")
	return s, a, b
}

func everything(Record) bool { return true }

func isID(r Record) bool { return !r.isSession() }

// Renew and Valid: how long a lease lasts.

func TestLeaseIsNotRenewedByWritingAlone(t *testing.T) {
	s, a, _ := begin(t)
	a.watchHangs = true // its writes arrive
	s.advance(2 * ttl)
	s.expect("b")
}

func TestLeaseIsRenewedFromWhenItsBeatWasSent(t *testing.T) {
	s, a, _ := begin(t)
	a.watchHangs = true
	s.advance(ttl / 3) // a beat arrives
	a.watchHangs = false
	s.advance(soon) // a is told of it
	a.frozen = true
	s.advance(2 * ttl)
	s.expect("b")
}

func TestLeaseEndsBeforeFastClocksSaySo(t *testing.T) {
	s := newScript(t)
	a, b := s.start("a"), s.start("b")
	a.ppm, b.ppm = -10000, 10000
	a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	a.frozen = true
	s.advance(2 * ttl)
	s.expect("b")
}

func TestChildHasItsTimeToStopBeforeTheLeaseEnds(t *testing.T) {
	s := newScript(t)
	a := s.start("a")
	a.wants().StopWithin = MaxStopWithin(ttl)
	s.advance(time.Second)
	a.loses = everything
	for !a.x().lease.stopping && s.now < 2*ttl {
		s.advance(time.Millisecond)
	}
	if left := a.x().lease.ownEnd.Sub(a.clock()); left < MaxStopWithin(ttl) {
		t.Errorf("the child has %v to stop", left)
	}
}

func TestSilentWatchIsBegunAnew(t *testing.T) {
	s, a, _ := begin(t)
	a.watchHangs = true
	s.advance(ttl / 2)
	if a.watches != 2 {
		t.Errorf("%d watches have begun", a.watches)
	}
}

// As when a tool has rewritten all rows, and with them their revisions.
func TestNewsOfOthersDoNotHideThatRenewalsAreLost(t *testing.T) {
	s, a, _ := begin(t)
	a.loses = Record.isSession
	s.advance(ttl / 2)
	if a.watches != 2 {
		t.Errorf("%d watches have begun", a.watches)
	}
}

func TestLostWriteIsRepeated(t *testing.T) {
	s, a, _ := begin(t)
	a.loses = everything
	a.childReturns()
	s.advance(soon)
	a.loses = nil
	s.advance(time.Second)
	s.expect("b")
}

// Give up: when a session is over.

func TestNodeMayBeSilentForItsOwnTTL(t *testing.T) {
	s := newScript(t)
	a, b := s.start("a"), s.startWith(Config{Name: "b", Key: "b", TTL: ttl / 2})
	a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	a.frozen = true
	s.advance(2 * ttl)
	s.expect("b")
}

func TestLongTTLOfOneNodeDelaysNoOther(t *testing.T) {
	s, a, _ := begin(t)
	c := s.startWith(Config{Name: "c", Key: "c", TTL: 10 * ttl})
	c.wants()
	s.advance(time.Second)
	a.frozen = true
	s.advance(ttl + time.Second)
	s.expect("b")
}

func TestProofOfDeathEndsSessionAtOnce(t *testing.T) {
	s, _, b := begin(t)
	s.actors = s.actors[1:] // a dies
	b.HandleDeathProof("a", true)
	s.advance(soon)
	s.expect("b")
}

func TestEndedSessionStaysEnded(t *testing.T) {
	s, _, _ := begin(t)
	ended := s.records["node/a-1"]
	ended.session.Ended = true
	s.put(ended)
	s.advance(ttl / 2)
	if !s.records["node/a-1"].session.Ended {
		t.Error("a goes on with its session")
	}
}

func TestNodeThatWasAwayForLongBeginsANewSession(t *testing.T) {
	s, a, _ := begin(t)
	a.frozen = true
	s.advance(4 * ttl) // b ends the session of a, and deletes it
	a.frozen = false
	a.watch(false) // which does not tell that it had ended
	s.advance(soon)
	if _, ok := s.records["node/a-1"]; ok {
		t.Error("a goes on with its session")
	}
}

func TestEndedSessionIsDeletedOnceNoIDNamesIt(t *testing.T) {
	s, _, b := begin(t)
	b.Release(b.x().waiting[0].number)
	s.actors = s.actors[1:] // a crashes
	s.advance(4 * ttl)
	if !s.records["node/a-1"].session.Ended {
		t.Error("the session of the last holder is not there")
	}
	b.wants()
	s.advance(soon)
	s.expect("b")
	s.advance(2 * ttl)
	if _, ok := s.records["node/a-1"]; ok {
		t.Error("the session is still there")
	}
}

func TestNodeThatAcquiresNothingForgetsDeletedSessions(t *testing.T) {
	n := New(Config{Name: "a", Key: "a", TTL: ttl}, 1, time.Time{})
	r := Record{key: SessionPrefix + "b", revision: "1", session: sessionValue{Node: "b"}}
	n.HandleChanges(Changes{All: true, Records: []Record{r}})
	n.HandleChanges(Changes{Records: []Record{{key: r.key}}})
	n.Ready()
	if len(n.sessions.byKey) > 0 {
		t.Errorf("it remembers %d sessions", len(n.sessions.byKey))
	}
}

func TestClosingNodeEndsItsSession(t *testing.T) {
	s, a, b := begin(t)
	s.start("c").wants()
	s.advance(time.Second)
	b.Close() // as the heir, of whose end a does not know yet
	a.Close()
	s.advance(soon)
	s.expect("c")
}

// Take, Heir and Release: how an id changes hands.

func TestNodeTakesNothingBeforeItsSessionIsStored(t *testing.T) {
	s := newScript(t)
	a, b, c := s.start("a"), s.start("b"), s.start("c")
	a.wants()
	s.advance(time.Second)
	b.loses = Record.isSession
	b.wants()
	s.advance(time.Second)
	c.wants()
	s.advance(time.Second)
	a.childReturns()
	s.advance(soon)
	s.expect("c")
}

func TestNodesTryInTurn(t *testing.T) {
	for what, happens := range map[string]func(*script){
		"a node crashes": func(s *script) {},
		"a node crashes, and the server restarts when it is given up": func(s *script) {
			s.advance(ttl - time.Second)
			for _, a := range s.actors {
				a.watch(false)
			}
		},
		"a node crashes, and its id is deleted": func(s *script) { s.delete("id/x") },
	} {
		t.Run(what, func(t *testing.T) {
			s, a, _ := begin(t)
			for _, name := range []string{"c", "d", "e", "f"} {
				s.start(name).wants()
			}
			s.advance(2 * time.Second) // all know the same beat
			a.frozen = true
			happens(s)
			s.advance(2 * ttl)
			if s.refused > 0 {
				t.Errorf("%d writes were refused, as others were first", s.refused)
			}
		})
	}
}

func TestNodeDoesNotWaitForAllOthersInALargeCluster(t *testing.T) {
	s := newScript(t)
	for i := range 1000 {
		s.put(Record{key: fmt.Sprint(SessionPrefix, i), session: sessionValue{Beat: 1, TTL: ttl.Milliseconds()}})
	}
	s.start("a").wants()
	s.advance(time.Second)
	s.expect("a")
}

func TestHandOverTakesOneWrite(t *testing.T) {
	s, a, _ := begin(t)
	a.childReturns()
	s.advance(2 * time.Millisecond)
	s.expect("b")
	if meta := s.records["id/x"].id.Meta; meta != "b" {
		t.Errorf("the record has meta %q", meta)
	}
}

func TestNodePassesOnALeaseThatItDoesNotWant(t *testing.T) {
	s, a, b := begin(t)
	s.start("c").wants()
	s.advance(time.Second)
	b.Release(b.x().waiting[0].number)
	a.childReturns()
	s.advance(soon)
	s.expect("c")
}

func TestHeirThatStopsWaitingMakesRoom(t *testing.T) {
	s, _, b := begin(t)
	s.start("c").wants()
	s.advance(time.Second)
	b.Release(b.x().waiting[0].number)
	s.advance(soon)
	if holder, _ := b.Holder("x"); holder.Next != "c" {
		t.Errorf("%q is next", holder.Next)
	}
}

func TestFewNodesAwaitDeathsInALargeCluster(t *testing.T) {
	s := newScript(t)
	for i := range 30 {
		s.start(fmt.Sprint("n", 50-i)).wants()
		s.advance(400 * time.Millisecond)
	}
	watched := map[string]bool{}
	for _, a := range s.actors {
		watched[a.Neighbour()] = true
	}
	delete(watched, "")
	holder, _ := s.actors[0].Holder("x")
	if len(watched) != minRing || !watched[holder.Node] || !watched[holder.Next] {
		t.Errorf("with %+v these are watched: %v", holder, watched)
	}
}

func TestLeaseIsNotPassedToAnHeirThatIsSilent(t *testing.T) {
	s, a, b := begin(t)
	s.start("c").wants()
	s.advance(time.Second)
	b.frozen = true
	s.advance(ttl * 5 / 8)
	a.childReturns()
	s.advance(soon)
	s.expect("c")
}

func TestLeaseDoesNotBeginOnceItsReleaseWasSent(t *testing.T) {
	s, a, b := begin(t)
	b.Release(b.x().waiting[0].number)
	b.loses = isID
	a.childReturns()
	s.advance(time.Second) // b gets a lease that it does not want, and releases it
	release := b.lost[len(b.lost)-1]
	b.wants()
	s.advance(time.Second)
	s.put(release) // the release arrives late
	a.wants()
	s.advance(time.Second)
	s.expect("a")
}

func TestRecordHasMetaOfItsHolder(t *testing.T) {
	s, a, b := begin(t)
	b.Release(b.x().waiting[0].number)
	b.wants().Meta = "of another call"
	a.childReturns()
	s.advance(ttl / 3)
	s.expect("b")
	if meta := s.records["id/x"].id.Meta; meta != "of another call" {
		t.Errorf("the record has meta %q", meta)
	}
}

// Begin: when a child may run.

func TestNoChildBeginsThatHasNoTimeToStop(t *testing.T) {
	s, a, b := begin(t)
	b.x().waiting[0].StopWithin = MaxStopWithin(ttl)
	b.loses = everything
	s.advance(ttl / 2)
	a.childReturns()
	s.advance(soon)
	s.expect("")
	b.loses = nil
	s.advance(time.Second)
	s.expect("b")
}

func TestLeaseIsNotReleasedBeforeTheChildHasReturned(t *testing.T) {
	s, a, _ := begin(t)
	a.setStopWithin(MaxStopWithin(ttl))
	a.loses = everything
	s.advance(ttl / 2) // the child is told to stop
	a.loses = nil
	s.advance(3 * ttl) // longer than its lease would have lasted, but the node of a is there
	s.expect("")
	a.childReturns()
	s.advance(soon)
	s.expect("b")
}

func TestChildThatOverrunsItsLeaseDelaysNoOtherNode(t *testing.T) {
	s, a, b := begin(t)
	a.loses = everything
	s.advance(2 * ttl)
	s.expect("b")
	a.loses = nil
	a.wants()
	s.advance(time.Second)
	b.childReturns()
	s.advance(soon)
	s.expect("a")
}

func TestHolderStopsWhenAnotherNodeHasItsLease(t *testing.T) {
	s, a, _ := begin(t)
	moved := s.records["id/x"]
	moved.id.Holder, moved.id.Token = "node/z", moved.id.Token+1
	s.put(moved)
	s.advance(soon)
	if !a.x().lease.stopping {
		t.Error("the child has not been told to stop")
	}
}

// Doubt, and nothing is not free: what was changed by hand.

func TestDeletedIDIsNotFree(t *testing.T) {
	s, a, _ := begin(t)
	a.frozen = true
	s.delete("id/x")
	s.advance(2 * ttl)
	s.expect("b")
}

func TestHolderPutsBackDeletedID(t *testing.T) {
	s, _, _ := begin(t)
	s.delete("id/x")
	s.advance(2 * ttl)
	s.expect("a")
}

func TestHolderIsToldWhatWasDeletedWhileItHadNoWatch(t *testing.T) {
	s, a, _ := begin(t)
	s.actors = s.actors[:1]
	s.delete("id/x")
	a.watch(false)
	s.advance(soon)
	if s.records["id/x"].id.Holder != "node/a-1" {
		t.Error("the id has not been put back")
	}
}

func TestLeaseEndsIfDeletedIDCannotBePutBack(t *testing.T) {
	s, a, _ := begin(t)
	a.loses = isID
	s.delete("id/x")
	s.advance(2 * ttl)
	s.expect("b")
}

func TestTokensGrowThoughNobodyKnowsTheLastOne(t *testing.T) {
	s, a, _ := begin(t)
	clear(s.records)
	s.actors = nil
	b := s.start("b")
	b.wants()
	s.advance(time.Second)
	s.expect("b")
	if b.x().lease.token <= a.x().lease.token {
		t.Errorf("token %d follows %d", b.x().lease.token, a.x().lease.token)
	}
}

func TestTokensStayAboveTheFloor(t *testing.T) {
	const floor = 1798164316042503
	s, a, b := begin(t) // a knows no floor
	b.tokenFloor = floor
	a.childReturns()
	s.advance(soon)
	s.expect("b")
	if token := b.x().lease.token; token <= floor {
		t.Errorf("token %d follows %d", token, floor)
	}
}

func TestFirstWriteOfAnIDDoesNotTakeIt(t *testing.T) {
	s := newScript(t)
	a, b := s.start("a"), s.start("b")
	a.loses = isID
	a.wants()
	s.advance(time.Second)
	s.actors = s.actors[1:] // a crashes
	s.put(a.lost[0])        // its write arrives late
	b.wants()
	s.advance(time.Second)
	s.expect("b")
}

func TestSessionThatCannotBeReadMayBeAlive(t *testing.T) {
	r := Decode(Encoded{Key: SessionPrefix + "a", Revision: "1", Value: `{"ended":true,"ttl_ms":"x"}`})
	if r.session.Ended {
		t.Error("it counts as ended")
	}
}

func TestMissingSessionIsNotSilent(t *testing.T) {
	s, a, b := begin(t)
	s.delete("node/a-1")
	s.advance(soon)
	b.watchHangs = true
	s.advance(ttl - 2*soon) // a beats, and b does not know
	s.delete("node/a-1")
	a.frozen = true
	s.advance(2 * soon) // b may think that nothing was there for a TTL
	b.watchHangs = false
	s.advance(2 * ttl)
	s.expect("b")
}

// Pause: when a watch has begun, and when the server has forgotten writes.

func TestHolderHasTimeToPutBackWhatANewNodeMisses(t *testing.T) {
	s, a, _ := begin(t)
	s.delete("id/x")
	a.watchHangs = true
	s.start("c").wants()
	s.advance(100 * time.Millisecond)
	a.watchHangs = false
	s.advance(time.Second)
	s.expect("a")
}

func TestNoSessionIsGivenUpForATTLAfterItsBeatsWereForgotten(t *testing.T) {
	s, a, b := begin(t)
	old := s.records["node/a-1"]
	b.watchHangs = true
	s.advance(ttl)
	a.frozen = true
	s.records["node/a-1"] = old
	b.watch(true)
	b.watchHangs = false
	s.advance(ttl / 2)
	if s.records["node/a-1"].session.Ended {
		t.Error("the session was ended during the pause")
	}
	s.advance(2 * ttl)
	s.expect("b")
}

// The store does not know of the restore: b does, as it knows its own session.
func TestNoLeaseBeginsForATTLAfterARestore(t *testing.T) {
	s := newScript(t)
	a, b := s.start("a"), s.start("b")
	b.wants()
	s.advance(time.Second)
	b.childReturns()
	s.advance(time.Second)
	backup := maps.Clone(s.records)
	a.Acquire(Want{ID: "other"})
	s.advance(ttl / 2)
	b.watchHangs = true
	a.wants()
	s.advance(time.Second)
	s.expect("a")
	a.frozen = true
	s.records = backup
	b.watch(false)
	b.watchHangs = false
	b.wants()
	s.advance(2 * ttl)
	s.expect("b")
}
