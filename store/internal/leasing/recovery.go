package leasing

import (
	"time"

	"highlander/internal/placement"
)

// recovery is the end of the last outage, as the requests of this node show it. It outlasts sessions.
//
// After an outage of the server, all nodes have lost their leases, and they reconnect in any order.
// The waits that recovery decides keep the order of placement from turning into a race.
type recovery struct {
	ttl time.Duration

	confirmedAt   Instant       // the last renewal, by any node while this node rests; zero before the first
	outageEndedAt Instant       // the first renewal after the outage, or see noteFailure; zero if there was none
	steadyAt      Instant       // the first renewal since the start or the outage
	reconnectLag  time.Duration // how much later another node may recover
}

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

// noteFailure notes that a request has failed or timed out. A node that starts during an outage sees no
// gap between renewals, so the last failure before its first renewal counts as the end of the outage.
func (r *recovery) noteFailure(now Instant) {
	if r.confirmedAt == 0 {
		r.outageEndedAt = now
	}
}

// steadySince reports whether the renewals of this node are being confirmed, and since when.
func (r *recovery) steadySince(now Instant) (since Instant, isSteady bool) {
	return r.steadyAt, r.confirmedAt != 0 && now.Sub(r.confirmedAt) <= r.ttl/2
}

// isRecent reports whether an outage has ended less than a TTL ago.
func (r *recovery) isRecent(now Instant) bool {
	return r.outageEndedAt != 0 && now.Sub(r.outageEndedAt) < r.ttl
}

// defersRelease reports whether this node holds back the release of a lost lease until the next
// renewal. renewedAt is validity.renewedAt.
func (r *recovery) defersRelease(id *idState, renewedAt Instant) bool {
	if !id.wasLost() {
		return false
	}

	// A release during the outage would date the next lease from a time at which it cannot begin.
	if r.confirmedAt < id.ended.lostAt {
		return true
	}

	// A release before this node waits again would erase its rank from the record.
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return isPlaced && len(id.waiting) == 0 && renewedAt < id.ended.at
}

// reconnectDeadline returns by when all nodes should be back after an outage, or zero if that has passed.
// pausedUntil is the earliest time at which this node may take the id. The wait is under 2 s, or 11 s
// after an outage of more than three minutes, when nodes that were refused retry less often.
func (r *recovery) reconnectDeadline(id *idState, pausedUntil, now Instant) Instant {
	followsOutage := r.outageEndedAt != 0 || id.Token < id.topToken // a short outage shows only by a lost record
	lag := max(r.reconnectLag, MaxWatchRetry(r.ttl))
	until := max(pausedUntil, r.outageEndedAt).Add(lag + heirHeadStart)
	if !followsOutage || now >= until {
		return 0
	}
	return until
}
