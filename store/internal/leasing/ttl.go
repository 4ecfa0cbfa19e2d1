package leasing

import (
	"cmp"
	"time"
)

// ttlOf returns the TTL that a session states, or zero if it states none.
func ttlOf(value sessionValue) time.Duration {
	ttl := cmp.Or(value.Crowd.TTL, value.TTL)
	if ttl < MinTTL.Milliseconds() {
		return 0
	}
	return time.Duration(min(ttl, MaxTTL.Milliseconds())) * time.Millisecond
}

// ttlTracker finds the longest TTL in the cluster. A node waits that long wherever it cannot tell who
// holds a lease. Only the TTLs of nodes that may still hold a lease count: a node that had a long TTL
// last month must not lengthen today's pauses.
type ttlTracker struct {
	own       time.Duration
	longest   time.Duration             // as of the last update; at least own
	live      map[time.Duration]int     // the number of live sessions with each TTL
	lingering map[time.Duration]Instant // until when the TTLs of former sessions count; all are above own
}

func newTTLTracker(own time.Duration) ttlTracker {
	return ttlTracker{own: own, longest: own, live: map[time.Duration]int{}, lingering: map[time.Duration]Instant{}}
}

// noteChange replaces one value of a session by the next. The TTL of a live session counts for a while
// after its record has ended, disappeared or lost its TTL.
func (t *ttlTracker) noteChange(before, after sessionValue, now Instant) {
	t.count(after, +1)
	t.count(before, -1)

	ttl := ttlOf(before)
	isStillLive := !after.Ended && ttlOf(after) >= ttl
	if before.Ended || ttl <= t.own || isStillLive {
		return
	}

	// A session that has disappeared may still hold leases. An ended session holds none, but its
	// node may be about to begin another.
	until := now.Add(ttl)
	if after.Ended {
		until = now.Add(t.own)
	}
	t.lingering[ttl] = max(t.lingering[ttl], until)
}

func (t *ttlTracker) count(value sessionValue, delta int) {
	if ttl := ttlOf(value); ttl > 0 && !value.Ended {
		addCount(t.live, ttl, delta)
	}
}

// update sets longest from the TTLs that count now.
func (t *ttlTracker) update(now Instant) {
	t.longest = t.own
	for ttl := range t.live {
		t.longest = max(t.longest, ttl)
	}
	for ttl, until := range t.lingering {
		if until <= now {
			delete(t.lingering, ttl)
		} else {
			t.longest = max(t.longest, ttl)
		}
	}
}
