package leasing

import (
	"testing"
	"time"
)

func TestTTLOfAFormerSessionCountsOnlyForAWhile(t *testing.T) {
	const long = 10 * ttl
	for name, test := range map[string]struct {
		after     sessionValue
		countsFor time.Duration
	}{
		"ended":     {sessionValue{TTL: long.Milliseconds(), Ended: true}, ttl},
		"deleted":   {sessionValue{}, long},
		"shortened": {sessionValue{TTL: ttl.Milliseconds()}, long},
	} {
		ttls := newTTLTracker(ttl)
		live := sessionValue{TTL: long.Milliseconds()}
		ttls.noteChange(sessionValue{}, live, 0)
		ttls.noteChange(live, test.after, 0)

		if ttls.update(Instant(test.countsFor) - 1); ttls.longest != long {
			t.Errorf("%s: just before %v, the longest TTL is %v, want %v", name, test.countsFor, ttls.longest, long)
		}
		if ttls.update(Instant(test.countsFor)); ttls.longest != ttl {
			t.Errorf("%s: after %v, the longest TTL is %v, want %v", name, test.countsFor, ttls.longest, ttl)
		}
	}
}
