package leasing

import (
	"testing"
	"time"
)

func TestOnlyANodeThatWasSteadyThroughoutAnOutageIsAWitness(t *testing.T) {
	const sec = time.Second
	// This node has last renewed at 100 s, and loses its lease at 106 s. All times are on its clock.
	for name, test := range map[string]struct {
		steadySince, renewedAt time.Duration
		want                   bool
	}{
		"steady throughout":             {20 * sec, 108 * sec, true},
		"a renewal that was held up":    {20 * sec, 102 * sec, false},
		"steady only since it returned": {103 * sec, 120 * sec, false},
	} {
		for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
			onItsClock := func(at time.Duration) int64 { return time.Unix(1e9, 0).Add(at + skew).UnixMilli() }
			sessions := newSessionTable(Config{TTL: ttl})
			other := sessions.get(SessionPrefix+"other-1", Instant(99*sec))
			other.Beat = uint64(onItsClock(99 * sec))

			c := connection{ttl: ttl}
			c.noteOutage(Instant(100*sec), &sessions, Instant(106*sec))
			other.Beat, other.Steady = uint64(onItsClock(test.renewedAt)), onItsClock(test.steadySince)
			c.observe(other, Instant(121*sec))
			if got := c.dropouts.IsRecent(Instant(121 * sec)); got != test.want {
				t.Errorf("%s, with a clock %v ahead: the outage counts: %t, want %t", name, skew, got, test.want)
			}
		}
	}
}
