package leasing

import (
	"testing"
	"time"

	"highlander"
)

func TestHolderIsSilentAfterThreeRenewals(t *testing.T) {
	s, a, _ := begin(t)
	a.frozen = true
	s.advance(time.Second)
	if m := s.inspect().Members[0]; !m.SilentSince.IsZero() {
		t.Errorf("after one renewal: %+v", m)
	}
	s.advance(3 * time.Second)
	if report := s.inspect(); report.Members[0].SilentSince.IsZero() || !report.Members[1].SilentSince.IsZero() || report.IDs[0].Holder.Node != "a" {
		t.Errorf("after four: %+v", report)
	}
}

func TestNewHolderIsSilentAsSoonAsAnOldOne(t *testing.T) {
	const ttl = 160 * time.Second
	s, a, _ := beginWithTTL(t, ttl)
	a.frozen = true
	s.advance(missedRenewals*DefaultRenewInterval(ttl) + time.Second)
	s.start("c").wants() // its first renewal shows that the server works
	if m := s.inspect().Members[0]; m.SilentSince.IsZero() {
		t.Errorf("the holder is %+v", m)
	}
}

func TestNodeThatRenewsLessOftenIsNotSilent(t *testing.T) {
	s, a, _ := beginWithTTL(t, 4*time.Minute)
	s.advance(time.Minute)
	a.childReturns() // a standby renews four times less often
	for range 30 {
		s.advance(4 * time.Second)
		if m := s.inspect().Members[0]; !m.SilentSince.IsZero() {
			t.Fatalf("after %v: %+v", s.now, m)
		}
	}
}

func TestServerIsBlamedOnlyIfNobodyRenews(t *testing.T) {
	s, a, b := begin(t)
	a.loses = everything
	s.advance(ttl / 2)
	if pause := a.Inspect(LastWrite{Refusal: "disk full"}).Report().Pause; pause != (highlander.Pause{}) {
		t.Errorf("while b renews: %+v", pause)
	}

	b.loses = everything
	s.advance(2 * ttl)
	report := b.Inspect(LastWrite{Refusal: "disk full"}).Report()
	if report.Pause.Cause != "the server refuses writes: disk full" || report.IDs[0].History[0].Reason != highlander.ReasonDisconnected {
		t.Errorf("when nobody renews: %+v", report)
	}
}
