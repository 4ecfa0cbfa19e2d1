package leasing

import (
	"time"

	"highlander/internal/placement"
)

// recovery tracks when the last outage ended. It detects outages from the results of this node's own
// requests, and keeps its state when the node begins a new session.
//
// After a long outage of the server, all nodes have lost their leases, and they reconnect in arbitrary order.
// If no node waited, the first node to reconnect would take every id. So recovery computes how long to wait
// for the other nodes, which lets placement choose the next holders.
type recovery struct {
	ttl time.Duration

	// confirmedAt is when the watch last confirmed a renewal, or zero if it never has. While this node rests,
	// the renewals of other nodes count too.
	confirmedAt Instant

	// outageEndedAt is when the last outage ended, or zero if there was none. An outage is normally detected
	// as a gap of more than half a TTL between two confirmed renewals.
	outageEndedAt Instant

	isEndNew bool // outageEndedAt has changed since the last takeOutageEnded

	// steadyAt is when the current series of confirmed renewals began. Each outage starts a new series.
	steadyAt Instant

	// reconnectLag is how much later than this node other nodes may reconnect after the last outage. It is
	// the longest delay between two attempts to reconnect, which depends on how long the outage lasted.
	reconnectLag time.Duration
}

// noteRenewal records a confirmed renewal. If more than half a TTL has passed since the previous
// confirmation, the gap counts as an outage that ends now.
func (r *recovery) noteRenewal(now Instant) {
	if _, isSteady := r.steadySince(now); !isSteady {
		r.steadyAt = now
		if r.confirmedAt != 0 {
			r.outageEndedAt, r.isEndNew = now, true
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
		r.outageEndedAt, r.isEndNew = now, true
	}
}

// takeOutageEnded reports whether an outage has ended since the last call. Deadlines that depend on
// reconnectDeadline must then be recomputed, because the last holder of a spread id may take it sooner.
func (r *recovery) takeOutageEnded() bool {
	ended := r.isEndNew
	r.isEndNew = false
	return ended
}

// steadySince reports whether this node's renewals are steady, which means that a renewal was confirmed
// within the last half TTL. It also returns when they last became steady.
func (r *recovery) steadySince(now Instant) (since Instant, isSteady bool) {
	return r.steadyAt, r.confirmedAt != 0 && now.Sub(r.confirmedAt) <= r.ttl/2
}

// returnedAt returns when this node came back from its last outage, or now if the outage has not ended.
func (r *recovery) returnedAt(now Instant) Instant {
	if _, isSteady := r.steadySince(now); !isSteady {
		return now
	}
	return r.outageEndedAt
}

// isRecent reports whether an outage ended less than a TTL ago.
func (r *recovery) isRecent(now Instant) bool {
	return r.outageEndedAt != 0 && now.Sub(r.outageEndedAt) < r.ttl
}

// defersRelease reports whether this node should wait for the next confirmed renewal before it releases an id
// (rule Release). It can be true only if this node has lost its lease of the id, which usually happens in an
// outage. renewedAt is when this node sent its newest confirmed renewal.
func (r *recovery) defersRelease(id *idState, renewedAt Instant) bool {
	if !id.wasLost() {
		return false
	}

	// Wait until a renewal has been confirmed since the loss, which shows that the outage is over. A release
	// stores the current time as the start of the next lease (idValue.Since). If the outage delayed that
	// write, the record would show a start long before the next lease really began.
	if r.confirmedAt < id.ended.lostAt {
		return true
	}

	// If the id uses placement, give the caller time to call Acquire again. Placement can give the id back to
	// this node only if a claim is waiting at the time of the release. So wait for a new claim, but only
	// until a renewal that was sent after the lease ended is confirmed.
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return isPlaced && len(id.waiting) == 0 && renewedAt < id.ended.at
}

// reconnectDeadline returns the time by which all nodes should have reconnected after an outage. It returns
// zero if there was no outage or that time has passed.
//
// The wait starts at the end of the outage or at the end of the id's pause (pausedUntil), whichever is later.
// It is normally shorter than 2 s. After an outage of three minutes or more it is 11 s, because nodes may
// then retry only every 10 s (see RefusalPause).
func (r *recovery) reconnectDeadline(id *idState, pausedUntil, now Instant) Instant {
	// The watch can report the end of the holder's session just before it confirms the renewal that ends
	// this node's outage. Until that confirmation, count from the report.
	outageEnd := r.outageEndedAt
	if _, isSteady := r.steadySince(now); !isSteady && r.confirmedAt != 0 {
		outageEnd = max(outageEnd, endedAt(id.holder))
	}

	// An outage can be too short to leave a gap between renewals, but the server may still lose writes in it.
	// Tokens only grow, so a token below the highest that this node has seen for the id reveals lost writes.
	// Treat that as an outage too.
	followsOutage := outageEnd != 0 || id.Token < id.topToken
	lag := max(r.reconnectLag, MaxWatchRetry(r.ttl))
	until := max(pausedUntil, outageEnd).Add(lag + heirHeadStart)
	if !followsOutage || now >= until {
		return 0
	}
	return until
}
