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
		ttls.noteChange(sessionValue{TTL: long.Milliseconds()}, test.after, 0)
		sessions := map[string]*session{"node/a-1": {sessionValue: test.after}}

		if ttls.update(sessions, Instant(test.countsFor)-1); ttls.longest != long {
			t.Errorf("%s: just before %v, the longest TTL is %v, want %v", name, test.countsFor, ttls.longest, long)
		}
		if ttls.update(sessions, Instant(test.countsFor)); ttls.longest != ttl {
			t.Errorf("%s: after %v, the longest TTL is %v, want %v", name, test.countsFor, ttls.longest, ttl)
		}
	}
}
