package leasing

import (
	"time"

	"highlander/internal/placement"
)

// recovery tracks when the last outage ended, judging by this node's own requests. Its state carries over to
// a new session.
//
// After a long outage of the server, all nodes have lost their leases, and they reconnect in arbitrary order.
// recovery computes the delays that let placement choose the next holders. Without them, the first node to
// reconnect would take every id.
type recovery struct {
	ttl time.Duration

	confirmedAt   Instant       // when a renewal was last confirmed (any node's, while resting); zero if never
	outageEndedAt Instant       // when the last outage ended: see noteRenewal and noteFailure; zero if none
	steadyAt      Instant       // when renewals were first confirmed after the start or the last outage
	reconnectLag  time.Duration // how much longer than this node another node may take to reconnect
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

// noteFailure records that a request has failed or timed out. A node that starts during an outage cannot
// detect the outage as a gap between renewals, so its last failure before its first renewal counts as the end
// of the outage.
func (r *recovery) noteFailure(now Instant) {
	if r.confirmedAt == 0 {
		r.outageEndedAt = now
	}
}

// steadySince reports whether a renewal was confirmed within the last half TTL, and since when confirmations
// have arrived without a longer gap.
func (r *recovery) steadySince(now Instant) (since Instant, isSteady bool) {
	return r.steadyAt, r.confirmedAt != 0 && now.Sub(r.confirmedAt) <= r.ttl/2
}

// isRecent reports whether an outage ended less than a TTL ago.
func (r *recovery) isRecent(now Instant) bool {
	return r.outageEndedAt != 0 && now.Sub(r.outageEndedAt) < r.ttl
}

// defersRelease reports whether this node should postpone releasing an id whose lease it has lost until the
// next renewal is confirmed (rule Release). renewedAt is validity.renewedAt.
func (r *recovery) defersRelease(id *idState, renewedAt Instant) bool {
	if !id.wasLost() {
		return false
	}

	// No renewal was confirmed since the loss, so the outage may not be over. A release prepared now would
	// set idValue.Since of the next lease to a time at which that lease cannot begin.
	if r.confirmedAt < id.ended.lostAt {
		return true
	}

	// If the id uses placement, give the caller until the next renewal to call Acquire again. A release
	// without a waiting claim would erase this node's rank from the record, and with it the chance to regain
	// the id.
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return isPlaced && len(id.waiting) == 0 && renewedAt < id.ended.at
}

// reconnectDeadline returns the time by which all nodes should have reconnected after an outage. It returns
// zero if there was no outage or that time has passed. pausedUntil is the earliest time at which this node
// may take the id.
//
// The deadline is less than 2 s after the end of the outage or pause. After an outage of more than three
// minutes it is 11 s, because nodes then retry less often: see RefusalPause.
func (r *recovery) reconnectDeadline(id *idState, pausedUntil, now Instant) Instant {
	followsOutage := r.outageEndedAt != 0 || id.Token < id.topToken // a lost record reveals an outage too short to leave a gap
	lag := max(r.reconnectLag, MaxWatchRetry(r.ttl))
	until := max(pausedUntil, r.outageEndedAt).Add(lag + heirHeadStart)
	if !followsOutage || now >= until {
		return 0
	}
	return until
}
