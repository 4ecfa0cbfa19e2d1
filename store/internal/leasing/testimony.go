package leasing

import (
	"iter"
	"time"
)

// testimony lets this node be the witness of nodes with a shorter TTL (rule Drop out).
//
// A stall of the server can be long enough to cost such a node its lease, and still fall between two renewals
// of this node. So when the other node's renewal becomes overdue, this node renews at once. If the server
// confirms that renewal before the other node can have lost a lease, the server was working. This node then
// publishes that fact in a second renewal, as sessionValue.Witnessed.
type testimony struct {
	ttl time.Duration

	pending           overdue // the node that was overdue when the unconfirmed renewal was sent; zero if none
	proved, published uint64  // sessionValue.Witnessed: the current value, and the value that was last sent
}

// overdue describes the silence of a session after one of its renewals.
type overdue struct {
	beat     uint64
	from, to Instant // in this period the next renewal is overdue, but no lease of the session has ended
}

// eachOverdue yields, for each session that needs this node's testimony, the period in which the session will
// be overdue unless it renews first.
func (t *testimony) eachOverdue(sessions *sessionTable, watchDelay time.Duration) iter.Seq[overdue] {
	return func(yield func(overdue) bool) {
		for _, s := range sessions.relevant() {
			ttl := sessions.timeout(s)
			o := overdue{s.Beat, s.changedAt.Add(idleWatchTimeout(ttl) + watchDelay), s.changedAt.Add(ttl/2 - watchDelay)}
			if ttl < t.ttl && s.isLive() && !s.announcesRest() && o.from < o.to && !yield(o) {
				return
			}
		}
	}
}

// dueAt returns when this node should renew as a witness. renewedAt is when it sent its last confirmed renewal.
func (t *testimony) dueAt(sessions *sessionTable, renewedAt Instant, watchDelay time.Duration) Instant {
	if t.proved != t.published {
		return renewedAt
	}
	at := Never
	for o := range t.eachOverdue(sessions, watchDelay) {
		if o.from > renewedAt {
			at = min(at, o.from)
		}
	}
	return at
}

// noteSent records that a renewal is being sent, and returns its sessionValue.Witnessed.
func (t *testimony) noteSent(sessions *sessionTable, watchDelay time.Duration, now Instant) uint64 {
	t.pending, t.published = overdue{}, t.proved
	for o := range t.eachOverdue(sessions, watchDelay) {
		if o.from <= now && now < o.to && o.beat > t.pending.beat {
			t.pending = o
		}
	}
	return t.proved
}

func (t *testimony) noteConfirmed(now Instant) {
	if now < t.pending.to {
		t.proved = t.pending.beat
	}
}
