package leasing

import (
	"cmp"
	"time"
)

// ttlOf returns the TTL in a session's value, capped at MaxTTL. It prefers Crowd.TTL, because a resting node
// inflates sessionValue.TTL (see announceRest). It returns zero if the TTL is missing or below MinTTL.
func ttlOf(value sessionValue) time.Duration {
	ttl := cmp.Or(value.Crowd.TTL, value.TTL)
	if ttl < MinTTL.Milliseconds() {
		return 0
	}
	return time.Duration(min(ttl, MaxTTL.Milliseconds())) * time.Millisecond
}

// ttlTracker tracks the longest TTL in the cluster. A node waits that long whenever it cannot tell who holds
// a lease. Only the TTLs of nodes that may still hold a lease count, so that a node that used a long TTL last
// month does not lengthen today's pauses.
type ttlTracker struct {
	own       time.Duration
	longest   time.Duration             // the longest TTL as of the last update; at least this node's own TTL
	live      map[time.Duration]int     // the number of live sessions with each TTL
	lingering map[time.Duration]Instant // until when each TTL of a former session still counts: see noteChange
}

func newTTLTracker(own time.Duration) ttlTracker {
	return ttlTracker{own: own, longest: own, live: map[time.Duration]int{}, lingering: map[time.Duration]Instant{}}
}

// noteChange updates the tracker when a session's value changes from before to after. If a live session ends,
// disappears or now shows a shorter TTL, its old TTL still counts for a while.
func (t *ttlTracker) noteChange(before, after sessionValue, now Instant) {
	t.count(after, +1)
	t.count(before, -1)

	ttl := ttlOf(before)
	isStillLive := !after.Ended && ttlOf(after) >= ttl
	if before.Ended || ttl <= t.own || isStillLive {
		return
	}

	// A session whose record has disappeared may still hold leases, so it keeps counting for the length of
	// its own TTL. An ended session does not hold leases, but its node may be about to begin a new session.
	// It keeps counting for a shorter time, the length of this node's TTL.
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

// update recomputes t.longest, and drops the lingering TTLs that no longer count.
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
