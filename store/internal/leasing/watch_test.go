package leasing

import (
	"testing"
	"time"
)

// Otherwise a server that is too busy to start a watch in time would never recover, as all nodes
// would keep restarting their watches.
func TestWatchTimeoutDoublesUpToTheTTL(t *testing.T) {
	w := newWatch(ttl, 0)
	w.noteEvent(0, ttl/3)
	var now Instant
	expectTimeout := func(want time.Duration) {
		t.Helper()
		now = now.Add(want)
		if next, exceeded := w.check(Never, now-1); exceeded != 0 || next != now {
			t.Fatalf("just before %v: exceeded %v, and the next check is in %v", want, exceeded, next.Sub(now-1))
		}
		if _, exceeded := w.check(Never, now); exceeded != want {
			t.Fatalf("exceeded %v, want %v", exceeded, want)
		}
	}

	for _, want := range []time.Duration{ttl / 3, 2 * ttl / 3, ttl, ttl} {
		expectTimeout(want)
	}
	w.noteEvent(now, ttl/3)
	expectTimeout(ttl / 3)
}
