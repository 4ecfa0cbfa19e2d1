package leasing

import (
	"errors"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

const rideOut = time.Minute

// beginRiding is begin with nodes that ride out outages.
func beginRiding(t *testing.T) (s *script, a, b *actor, lease *claim) {
	s = newScript(t)
	a = s.startWith(Config{Name: "a", Key: "a", TTL: ttl, RideOut: rideOut})
	b = s.startWith(Config{Name: "b", Key: "b", TTL: ttl, RideOut: rideOut})
	lease = a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	s.expect("a")
	return s, a, b, lease
}

func (a *actor) cutOff() { a.loses, a.watchHangs = everything, true }

func (a *actor) reconnect() {
	a.loses, a.watchHangs = nil, false
	a.watch(false)
}

func TestLeaseOutlastsAnOutageWithItsToken(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	token := lease.token
	a.cutOff()
	b.cutOff()
	s.advance(rideOut - 2*ttl)
	if !a.IsRidingOut() {
		t.Error("a does not say that it rides out")
	}

	b.reconnect() // the first to be back must not expire the other
	s.advance(ttl - time.Second)
	a.reconnect()
	s.advance(2 * rideOut)
	if lease.stopping || lease.token != token || a.IsRidingOut() {
		t.Errorf("after the outage, the lease with token %d is %+v", token, lease)
	}
}

func TestNodeThatCanOnlyReadExpiresNoRider(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	a.loses, b.loses = everything, everything
	s.advance(rideOut / 2)
	b.loses = func(r Record) bool { return r.Urgency() == Renewal }
	s.advance(time.Second)
	a.loses, b.loses = nil, nil
	s.advance(ttl)
	if lease.stopping {
		t.Error("the lease is lost")
	}
}

func TestRideEndsWhenItsTimeIsUp(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	a.cutOff()
	b.cutOff()
	until := a.RidesOutUntil()
	s.advance(rideOut + ttl)
	if lease.lostAt.Sub(until).Abs() > soon || lease.ownEnd.Sub(lease.lostAt) < lease.StopWithin || !lease.disconnected {
		t.Errorf("the lease is lost %v after the end of the ride, with %v to stop", lease.lostAt.Sub(until), lease.ownEnd.Sub(lease.lostAt))
	}
}

func TestFrozenRiderLosesItsLeaseWithinSeconds(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	a.cutOff()
	b.cutOff()
	s.advance(2 * ttl)
	a.frozen = true
	s.advance(rideOutStep + lease.StopWithin + StopMargin)
	s.expect("")

	a.frozen = false
	s.advance(soon)
	if !lease.stopping {
		t.Error("a deadline that had passed was extended")
	}
}

func TestDeadRiderIsReplacedAfterTheTTL(t *testing.T) {
	s, a, _, _ := beginRiding(t)
	a.frozen = true
	s.advance(ttl + soon)
	s.expect("b")
}

// A late renewal has been retried, and that retry is never confirmed. If the holder still waited for it, it would
// extend its lease although the server is up, and its guard would kill the child too late after a freeze.
func TestRetryOfAConfirmedRenewalStartsNoRide(t *testing.T) {
	const shortTTL = 4 * time.Second // less than a step and the time to stop
	s := newScript(t)
	a := s.startWith(Config{Name: "a", Key: "a", TTL: shortTTL, RideOut: rideOut})
	b := s.startWith(Config{Name: "b", Key: "b", TTL: shortTTL, RideOut: rideOut})
	a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	sendRenewal := func() {
		for last := a.own.beat; a.own.beat == last; {
			s.advance(time.Millisecond)
		}
	}

	sendRenewal()
	a.watchHangs = true
	sendRenewal() // the retry
	a.watchHangs = false
	sendRenewal()
	s.advance(soon)

	a.frozen = true
	s.advance(shortTTL + soon)
	s.expect("b")
}

func TestRiderThatWasExpiredGetsItsTimeToStop(t *testing.T) {
	for _, isTaken := range []bool{true, false} {
		s, a, b, lease := beginRiding(t)
		s.allowsTwo = true
		if !isTaken {
			b.Release(b.x().waiting[0].number)
		}
		a.cutOff()
		s.advance(2 * ttl)
		if missing := s.inspect().Missing; len(missing) != 1 || missing[0].RidesOutUntil.Sub(missing[0].SilentSince) != rideOut {
			t.Errorf("while a rides out, the missing nodes are %+v", missing)
		}

		a.reconnect()
		s.advance(soon)
		if len(a.losses) != 1 || !a.losses[0].Conflict || a.losses[0].End.Sub(lease.lostAt) < lease.StopWithin {
			t.Errorf("at %v, the losses are %+v", lease.lostAt, a.losses)
		}
		if report := s.inspect(); len(report.Members) != 2 || len(report.Missing) != 0 {
			t.Errorf("when a is back, the report is %+v", report)
		}

		a.childReturns()
		s.advance(time.Second)
		if end := s.lastEnd(); isTaken != (end.Time.Sub(end.OverlapSince).Round(ttl/2) == ttl) {
			t.Errorf("the history has %+v", end)
		}
	}
}

func TestLoadDuringARideWaitsForTheServer(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	a.result(a.save(hooks.MainSlot, "first"))
	a.cutOff()
	b.cutOff()
	s.advance(2 * ttl)
	load := a.Load(lease.number, hooks.MainSlot)
	s.advance(time.Second)
	if done, ok := a.completed[load]; ok {
		t.Fatalf("the load ends without the server: %+v", done)
	}

	a.reconnect()
	s.advance(resumeWithin)
	if done := a.result(load); done.Err != nil || string(done.Data) != "first" {
		t.Errorf("after the outage, a loads %q, %v", done.Data, done.Err)
	}
}

func TestReplacedRiderLoadsNoStaleCheckpoint(t *testing.T) {
	for _, isStopping := range []bool{false, true} {
		s, a, b, lease := beginRiding(t)
		s.allowsTwo = true
		a.result(a.save(hooks.MainSlot, "first"))
		a.cutOff()
		s.advance(2 * ttl)
		if isStopping { // a learns of its successor, but not of the save
			a.reconnect()
			s.advance(soon)
			a.cutOff()
		}
		b.result(b.save(hooks.MainSlot, "second"))

		load := a.Load(lease.number, hooks.MainSlot)
		s.advance(soon)
		a.reconnect()
		if done := a.result(load); !errors.Is(done.Err, highlander.ErrConflict) {
			t.Errorf("stopping %v: a loads %q, %v", isStopping, done.Data, done.Err)
		}
	}
}

func TestNoLeaseBeginsDuringARide(t *testing.T) {
	s, a, b, _ := beginRiding(t)
	a.loses, b.loses = func(r Record) bool { return r.isSession() }, everything
	s.advance(ttl)
	other := a.claims.byNumber[a.Acquire(Want{ID: "y"})]
	s.advance(ttl)
	if other.token != 0 {
		t.Error("a lease has begun")
	}
	a.loses = nil
	s.advance(time.Second)
	if other.token == 0 {
		t.Error("no lease begins after the outage")
	}
}

func TestRiderThatIsKnownToBeGoneIsNotReported(t *testing.T) {
	s, a, b, _ := beginRiding(t)
	s.actors = s.actors[1:] // a dies
	b.HandleNodeDeath(a.config.Name, 0, Death{At: b.timeOfDay()})
	s.advance(soon)
	if report := s.inspect(); len(report.Members) != 1 || len(report.Missing) != 0 {
		t.Errorf("the report is %+v", report)
	}
}

func TestPlacementMovesNothingDuringARide(t *testing.T) {
	s, a, b, lease := beginRiding(t)
	a.obeysMoves = true
	a.Pin(lease.number)
	value := a.x().idValue
	value.askForPlacementMove()
	s.put(Record{key: a.x().key, revision: a.x().revision, id: value})
	s.advance(soon)

	a.cutOff()
	b.cutOff()
	s.advance(ttl / 2)
	a.Unpin(lease.number)
	s.advance(time.Second)
	s.expect("a")

	b.reconnect()
	a.reconnect()
	s.advance(2 * time.Second)
	s.expect("b")
}

func TestChildThatEndsDuringARideIsInTheHistory(t *testing.T) {
	for _, isShared := range []bool{true, false} {
		s, a, b, lease := beginRiding(t)
		s.allowsTwo = true
		a.cutOff()
		if isShared {
			b.cutOff()
		}
		s.advance(2 * ttl)
		a.Advance(a.clock())
		ended := a.timeOfDay()
		a.SetCondition(lease.number, highlander.Condition{Reason: highlander.ReasonUnhealthy, Failure: &highlander.Failure{Time: ended, Error: "sick"}})
		a.childReturns()
		a.wants()
		s.advance(2 * ttl)

		b.reconnect()
		a.reconnect()
		s.advance(2 * time.Second)
		id := s.inspect().IDs[0]
		if end := id.History[0]; end.Reason != highlander.ReasonUnhealthy || !end.Time.Equal(ended) || end.OverlapSince.IsZero() != isShared {
			t.Errorf("the child has ended at %v, and the history has %+v", ended, end)
		}
		if isShared && id.Failure == nil {
			t.Error("the failure is lost")
		}
	}
}

func TestReleaseIsNotConfirmedByANewSession(t *testing.T) {
	s, a, _ := begin(t)
	a.cutOff()
	a.childReturns()
	s.advance(2 * ttl)
	if len(a.x().releasing) == 0 {
		t.Error("the release is confirmed without the server")
	}
	a.reconnect()
	s.advance(soon)
	if len(a.x().releasing) > 0 {
		t.Error("the release is not confirmed after the outage")
	}
}
