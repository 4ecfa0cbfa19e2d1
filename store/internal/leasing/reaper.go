package leasing

import "time"

// reaper decides when to expire and delete sessions: those of other nodes, and this node's earlier sessions.
// It is built for a single pass over the sessions and does not change any state.
type reaper struct {
	clock
	sessions     *sessionTable
	self         *session
	restingCrowd crowd   // the zero value unless this node rests
	pausedUntil  Instant // no session expires for silence before then: the server may have lost its renewals

	isSteady    bool // this node's renewals are being confirmed: see recovery.steadySince
	steadySince Instant
}

// dueAt returns when a session next needs attention. If that time has come, the caller writes nextValue. The
// two methods are separate to keep this check cheap: every call of Ready makes it for many sessions, and few
// of them are due.
func (r *reaper) dueAt(s *session) Instant {
	switch {
	case s.isBeingWritten(r.now):
		return s.retryAt
	case isNewerFormat(s.unreadable):
		// Leave the session alone, because this release does not know the expiry rules of a newer format.
		return Never
	case s.revision == "":
		return r.crowdTurnAfter(s, s.changedAt)
	case s.Ended:
		return r.deletesAt(s)
	default:
		return r.endsAt(s)
	}
}

// nextValue returns the value to write for a session that is due. A missing session is recreated, a live
// session is marked as ended, and an ended session is deleted (by the zero value).
func (r *reaper) nextValue(s *session) sessionValue {
	switch {
	case s.revision == "":
		// The record is missing, but the session's node may be alive. Store a placeholder, which has to
		// expire before the session's ids become free (rule Missing).
		return sessionValue{Beat: 1, TTL: r.sessions.longestTTL().Milliseconds()}
	case s.Ended:
		return sessionValue{}
	}

	ended := s.sessionValue
	ended.Ended, ended.Closed = true, s.death.Closed

	// A session that is defunct (see session.defunct) or holds no id cannot have a running child. Clear
	// RideOut, so that status does not show the node as riding out an outage.
	if s.defunct || !s.holdsAny() {
		ended.RideOut = 0
	}
	ended.noteDeathAt(s.death.At)
	return ended
}

// endsAt returns when this node should mark a live session as ended (rule Expire).
func (r *reaper) endsAt(s *session) Instant {
	switch {
	case s.expireAt != 0:
		// The node was proved dead on this host, and HandleNodeDeath has already computed this node's turn.
		return s.expireAt
	case s.defunct:
		// The node was proved dead, or this node has replaced the session, so there is no need to wait for
		// the TTL. Few nodes know this, so a resting node does not need its longer wait (see crowdTurnAfter)
		// either.
		return r.turnAfter(s, s.changedAt)
	default:
		return r.crowdTurnAfter(s, max(r.pausedUntil, r.expiry(s)))
	}
}

// expiry returns when a session may be expired, unless it is renewed first.
func (r *reaper) expiry(s *session) Instant {
	timeout, silentFrom := r.sessions.timeout(s), s.silentFrom(s.changedAt)
	expiry := silentFrom.Add(timeout + rideOutOf(s))

	// Rule Ride out. The session gets its whole ride-out time only while this node is itself cut off from the
	// server. Once this node's renewals are confirmed again, the session has at most one TTL to renew. That
	// TTL does not include the outage, or the first node to reconnect would expire all the others.
	if r.isSteady {
		return min(expiry, max(silentFrom, r.steadySince).Add(timeout))
	}
	return expiry
}

// deletesAt returns when to delete an ended session. The record is kept while an id names the session, and
// normally for a TTL after it ended, so that every node sees the end.
func (r *reaper) deletesAt(s *session) Instant {
	if s.isNamed() {
		return Never
	}

	// Keep the record while the session's children may still be riding out an outage, because status needs it
	// to list the node as missing.
	if at := s.changedAt.Add(rideOutOf(s)); r.now < at && s.rideOutLeft(r.clock) > 0 {
		return min(at, r.now.Add(s.rideOutLeft(r.clock)))
	}

	// Do not wait a TTL to delete a session that had already ended when this node started. Otherwise, if
	// every process ran for less than a TTL, ended sessions would never be deleted.
	if s.endedBeforeSync && !r.mayBeAwaited(s) {
		return r.pausedUntil
	}
	return r.turnAfter(s, max(r.pausedUntil, s.changedAt.Add(r.sessions.timeout(s))))
}

// mayBeAwaited reports whether another node's roll call may still be waiting for the ended session s. That
// node may not have reconnected yet, and needs to see the record of s to finish its roll call.
//
// This is possible if s ended recently and other nodes exist. If the server has lost their sessions, the only
// sign that they exist is that s contains an answer to a roll call.
func (r *reaper) mayBeAwaited(s *session) bool {
	age := r.timeOfDay().Sub(s.lastRenewal())
	if s.Answer != 0 && age < r.sessions.timeout(s) {
		return true
	}
	return age < MaxTTL && len(r.sessions.census.peers) > 0
}

// turnAfter returns when this node's turn comes to write session s, if the turns start at the given instant.
// While that instant is still in the future, turnAfter returns it unchanged, because computing the turn
// requires a scan of the other sessions.
func (r *reaper) turnAfter(s *session, from Instant) Instant {
	if r.now < from {
		return from
	}
	return from.Add(r.sessions.turn(&s.stored, r.self, nil, 0))
}

// crowdTurnAfter is like turnAfter, for a write that becomes due on all nodes at the same time. It adds the
// longer wait of a resting node (rule Take turns).
func (r *reaper) crowdTurnAfter(s *session, from Instant) Instant {
	return r.turnAfter(s, from.Add(r.restingCrowd.turn(s.hash^r.self.hash)))
}

// Ended returns a copy of r that is marked as ended. It returns false unless r is a live session of the given
// node. The caller must know that the node and its children are dead. For example, the guard process knows
// this after the node that it supervises was killed.
func (r Record) Ended(node string, now time.Time) (Record, bool) {
	isOfNode := r.isSession() && r.session.Node == node
	if !isOfNode || r.session.Ended || isNewerFormat(r.unreadable) {
		return Record{}, false
	}
	r.session.Ended = true
	r.session.RideOut = 0
	r.session.noteDeathAt(now)
	return r, true
}

// noteDeathAt advances Beat to t, the time of the node's death. The history of an id uses Beat as the time at
// which a dead holder's lease ended. The time of the last renewal would be too early, because the child may
// have done work after it. Sessions of release 0.1 (Format 0) are left alone, because their Beat is not a
// time.
func (v *sessionValue) noteDeathAt(t time.Time) {
	if v.Format != 0 {
		v.Beat = max(v.Beat, uint64(max(0, t.UnixMilli())))
	}
}
