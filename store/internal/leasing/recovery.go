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

	confirmedAt   Instant       // when a renewal was last confirmed (see also noteRenewalOfOther); zero if never
	outageEndedAt Instant       // when the last outage ended: see noteRenewal and noteFailure; zero if none
	steadyAt      Instant       // the first confirmation since this node started or the last outage ended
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

// defersRelease reports whether this node has lost its lease of an id, and should wait for the next confirmed
// renewal before it releases the id (rule Release). renewedAt is validity.renewedAt.
func (r *recovery) defersRelease(id *idState, renewedAt Instant) bool {
	if !id.wasLost() {
		return false
	}

	// No renewal was confirmed since the lease was lost, so the outage may not be over. A release stores the
	// current time as the start of the next lease (idValue.Since). That time would be wrong if the write
	// reached the server only after the outage.
	if r.confirmedAt < id.ended.lostAt {
		return true
	}

	// If the id uses placement, give the caller until the next renewal to call Acquire again. A release
	// without a waiting claim would erase this node's rank from the record, and this node could then not
	// regain the id.
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return isPlaced && len(id.waiting) == 0 && renewedAt < id.ended.at
}

// reconnectDeadline returns the time by which all nodes should have reconnected after an outage. It returns
// zero if there was no outage or that time has passed. pausedUntil is the earliest time at which this node
// may take the id.
//
// The deadline is less than 2 s after the end of the outage or pause. If the outage lasted more than three
// minutes, that delay is 11 s, because nodes then retry less often: see RefusalPause.
func (r *recovery) reconnectDeadline(id *idState, pausedUntil, now Instant) Instant {
	// An outage may be too short to show as a gap between renewals. A record whose token is lower than this
	// node remembers also counts as evidence of an outage.
	followsOutage := r.outageEndedAt != 0 || id.Token < id.topToken
	lag := max(r.reconnectLag, MaxWatchRetry(r.ttl))
	until := max(pausedUntil, r.outageEndedAt).Add(lag + heirHeadStart)
	if !followsOutage || now >= until {
		return 0
	}
	return until
}
