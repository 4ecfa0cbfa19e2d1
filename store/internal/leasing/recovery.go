package leasing

import (
	"time"

	"highlander/internal/placement"
)

// recovery tracks when the last outage ended, judging by this node's own requests. Its state is kept when the
// node begins a new session.
//
// After a long outage of the server, all nodes have lost their leases, and they reconnect in arbitrary order.
// recovery computes the delays that let placement choose the next holders. Without them, the first node to
// reconnect would take every id.
type recovery struct {
	ttl time.Duration

	// confirmedAt is when the watch last confirmed a renewal, or zero if it never has. While this node rests,
	// the renewals of other nodes count too.
	confirmedAt Instant

	// outageEndedAt is when the last outage ended, or zero if there was none. An outage is normally detected
	// as a gap of more than half a TTL between two confirmed renewals.
	outageEndedAt Instant

	// steadyAt is when the current series of confirmed renewals began. Each outage starts a new series.
	steadyAt Instant

	// reconnectLag is the longest delay between two attempts of a node to reconnect, as of the end of the
	// last outage. Other nodes can therefore reconnect up to this much later than this node.
	reconnectLag time.Duration
}

// noteRenewal records a confirmed renewal. If more than half a TTL has passed since the previous
// confirmation, the gap counts as an outage that ends now.
func (r *recovery) noteRenewal(now Instant) {
	if _, isSteady := r.steadySince(now); !isSteady {
		r.steadyAt = now
		if r.confirmedAt != 0 {
			r.outageEndedAt = now
			r.reconnectLag = max(MaxWatchRetry(r.ttl), RefusalPause(now.Sub(r.confirmedAt)))
		}
	}
	r.confirmedAt = now
}

// noteFailure records that a request has failed or timed out. An outage is normally detected as a gap between
// two renewals, but a node that starts during an outage sees no such gap. For that node, the last failure
// before its first confirmed renewal counts as the end of the outage.
func (r *recovery) noteFailure(now Instant) {
	if r.confirmedAt == 0 {
		r.outageEndedAt = now
	}
}

// steadySince reports whether this node's renewals are steady, which means that a renewal was confirmed
// within the last half TTL. It also returns when they last became steady.
func (r *recovery) steadySince(now Instant) (since Instant, isSteady bool) {
	return r.steadyAt, r.confirmedAt != 0 && now.Sub(r.confirmedAt) <= r.ttl/2
}

// isRecent reports whether an outage ended less than a TTL ago.
func (r *recovery) isRecent(now Instant) bool {
	return r.outageEndedAt != 0 && now.Sub(r.outageEndedAt) < r.ttl
}

// defersRelease reports whether this node should wait for the next confirmed renewal before it releases an id
// (rule Release). Only the release of a lost lease has to wait. renewedAt is when this node sent its newest
// confirmed renewal.
func (r *recovery) defersRelease(id *idState, renewedAt Instant) bool {
	if !id.wasLost() {
		return false
	}

	// No renewal was confirmed since the lease was lost, so the outage may not be over. A release sets
	// idValue.Since, the start of the next lease, to the current time. If the outage then delayed the write,
	// the stored time would be too early.
	if r.confirmedAt < id.ended.lostAt {
		return true
	}

	// If the id uses placement, wait for one more renewal, so that the caller has time to call Acquire again.
	// Placement can give the id back to this node only if a claim is waiting at the time of the release.
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return isPlaced && len(id.waiting) == 0 && renewedAt < id.ended.at
}

// reconnectDeadline returns the time by which all nodes should have reconnected after an outage. It returns
// zero if there was no outage or that time has passed. pausedUntil is the earliest time at which this node
// may take the id.
//
// The deadline is normally less than 2 s after the end of the outage or pause. After an outage of three
// minutes or more, nodes retry less often (see RefusalPause), so the deadline is 11 s after that end.
func (r *recovery) reconnectDeadline(id *idState, pausedUntil, now Instant) Instant {
	// An outage can be too short to leave a gap between renewals. So also assume an outage if the record's
	// token is lower than the highest token that this node has seen for the id.
	followsOutage := r.outageEndedAt != 0 || id.Token < id.topToken
	lag := max(r.reconnectLag, MaxWatchRetry(r.ttl))
	until := max(pausedUntil, r.outageEndedAt).Add(lag + heirHeadStart)
	if !followsOutage || now >= until {
		return 0
	}
	return until
}
