package leasing

import (
	"fmt"
	"testing"
	"time"
)

// startHolders starts nodes that each hold an id, with the default time to stop.
func startHolders(s *script, count int, apart time.Duration) (claims []*claim) {
	for i := range count {
		a := s.start(fmt.Sprint("n", i))
		claims = append(claims, a.claims.byNumber[a.Acquire(Want{ID: fmt.Sprint("id", i), StopWithin: 5 * time.Second})])
		s.advance(apart)
	}
	s.advance(2 * time.Second)
	return claims
}

func TestHoldersKeepTheirLeasesOnASlowServer(t *testing.T) {
	s := newScript(t)
	claims := startHolders(s, 30, 17*time.Millisecond)
	s.commitTime = 104 * time.Millisecond
	s.advance(ttl)

	refused := s.refused
	s.advance(ttl)
	for _, c := range claims {
		if c.token == 0 || c.stopping {
			t.Errorf("%s is not held", c.ID)
		}
	}
	if n := s.refused - refused; n > 0 {
		t.Errorf("%d writes were repeated", n)
	}
}

func TestSlowServerGetsNoLongQueue(t *testing.T) {
	s := newScript(t)
	startHolders(s, 15, 17*time.Millisecond)
	s.commitTime = 100 * time.Millisecond
	s.advance(2 * ttl)
	if len(s.queue) > 7 {
		t.Errorf("%d writes of 15 holders wait", len(s.queue))
	}
}

// renewalsIn returns how many writes the server stores in a time.
func (s *script) renewalsIn(d time.Duration) int {
	before := s.writes
	s.advance(d)
	return s.writes - before
}

func TestRenewalIntervalFollowsTheServer(t *testing.T) {
	s := newScript(t)
	startHolders(s, 1, 0)
	for _, test := range []struct{ commitTime, want time.Duration }{
		{90 * time.Millisecond, DefaultRenewInterval(ttl)},
		{199*time.Millisecond + s.actors[0].pace.distance, 2 * time.Second},
		{2 * time.Second, slowestRenewInterval(ttl)},
		{0, DefaultRenewInterval(ttl)},
	} {
		s.commitTime = test.commitTime
		s.advance(ttl)
		if got := 7 * ttl / time.Duration(s.renewalsIn(7*ttl)); got != test.want {
			t.Errorf("with commits of %v, a renewal is sent every %v, want %v", test.commitTime, got, test.want)
		}
	}
}

func TestDistanceDoesNotLengthenTheRenewalInterval(t *testing.T) {
	s := newScript(t)
	s.commitTime = 300 * time.Millisecond
	startHolders(s, 1, 0)
	s.advance(ttl)
	if got := 7 * ttl / time.Duration(s.renewalsIn(7*ttl)); got != DefaultRenewInterval(ttl) {
		t.Errorf("a renewal is sent every %v, want %v", got, DefaultRenewInterval(ttl))
	}
}

func TestOutageDoesNotShortenTheNextOneThatAChildSurvives(t *testing.T) {
	const survived = 5500 * time.Millisecond
	for _, first := range []time.Duration{900 * time.Millisecond, 2 * time.Second, survived} {
		for between := 10 * time.Millisecond; between < 4*time.Second; between += 330 * time.Millisecond {
			s := newScript(t)
			c := startHolders(s, 1, 0)[0]
			s.hang(first)
			s.advance(between)
			s.hang(survived)
			s.advance(time.Second)
			if c.stopping {
				t.Errorf("the lease is lost in an outage that begins %v after one of %v", between, first)
			}
		}
	}
}

// hang has the server store nothing for a time, and then all that was sent.
func (s *script) hang(d time.Duration) {
	s.commitAt = s.now + d
	s.advance(d)
	s.commitAt = 0
}

func TestDeadWatchIsReplacedSoonAfterARenewalWhateverTheTTL(t *testing.T) {
	s, a, _ := beginWithTTL(t, MaxTTL)
	a.watchHangs = true
	watches := a.watches
	s.advance(DefaultRenewInterval(MaxTTL) + 5*time.Second)
	if a.watches == watches {
		t.Error("the watch is not replaced")
	}
}
