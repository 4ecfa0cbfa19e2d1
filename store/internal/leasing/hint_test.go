package leasing

import (
	"testing"
	"time"
)

func TestHintShowsAtOnceAndCostsOneWrite(t *testing.T) {
	const ttl = 10 * time.Minute
	s, _, standby := beginWithTTL(t, ttl)
	idle := s.renewalsIn(2 * ttl)

	standby.news = append(standby.news, func() { standby.SetHint("new") })
	s.advance(time.Second)
	if m := s.inspect().Members[1]; m.Hint != "new" {
		t.Errorf("the standby is %+v", m)
	}
	if writes := s.renewalsIn(2 * ttl); writes > idle {
		t.Errorf("%d writes with a hint, and %d without", writes, idle)
	}
}
