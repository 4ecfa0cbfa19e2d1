package leasing

import "time"

// reaper decides when to expire and delete sessions: those of other nodes, and this node's earlier sessions.
// It is built for a single pass over the sessions and does not change any state.
type reaper struct {
	clock
	sessions     *sessionTable
	self         *session
	restingCrowd crowd   // the zero value unless this node rests
	pausedUntil  Instant // no silent session expires before then, since the server may have lost its renewals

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
	case isNewerFormat(s.unreadable): // this release does not know when a session in a newer format may be expired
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
	case s.revision == "": // rule Missing: the owner may be alive, so store a placeholder that must expire first
		return sessionValue{Beat: 1, TTL: r.sessions.longestTTL().Milliseconds()}
	case s.Ended:
		return sessionValue{}
	}

	ended := s.sessionValue
	ended.Ended, ended.Closed = true, s.death.Closed
	if s.defunct || !s.holdsAny() { // the session cannot have a child that is riding out an outage
		ended.RideOut = 0
	}
	ended.noteDeathAt(s.death.At)
	return ended
}

// endsAt returns when this node should mark a live session as ended (rule Expire).
func (r *reaper) endsAt(s *session) Instant {
	switch {
	case s.expireAt != 0: // proved dead on this host; HandleNodeDeath has already chosen this node's turn
		return s.expireAt
	case s.defunct: // skip the TTL, and also the crowd's turn, because few nodes know that it is defunct
		return r.turnAfter(s, s.changedAt)
	default:
		return r.crowdTurnAfter(s, max(r.pausedUntil, r.expiry(s)))
	}
}

// expiry returns when a session may be expired, unless it is renewed first.
func (r *reaper) expiry(s *session) Instant {
	timeout, silentFrom := r.sessions.timeout(s), s.silentFrom(s.changedAt)
	expiry := silentFrom.Add(timeout + rideOutOf(s))

	// Rule Ride out. The session's ride-out time is added to its TTL only while this node is itself cut off.
	// Once this node's renewals are confirmed, the session gets one TTL, counted from the end of the outage
	// at the earliest. If the outage counted, the first node to reconnect would expire all the others.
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

	// Do not wait a TTL for a session that had already ended when this node started. Otherwise, if every
	// process ran for less than a TTL, ended sessions would never be deleted.
	if s.endedBeforeSync && !r.mayBeAwaited(s) {
		return r.pausedUntil
	}
	return r.turnAfter(s, max(r.pausedUntil, s.changedAt.Add(r.sessions.timeout(s))))
}

// mayBeAwaited reports whether a node that has not reconnected yet may need to see the ended session s in
// order to finish its roll call. That is possible if s ended recently and this node has peers. If the server
// has lost the peers' sessions, the only sign of such nodes is that s contains an answer to a roll call.
func (r *reaper) mayBeAwaited(s *session) bool {
	age := r.timeOfDay().Sub(s.lastRenewal())
	if s.Answer != 0 && age < r.sessions.timeout(s) {
		return true
	}
	return age < MaxTTL && len(r.sessions.census.peers) > 0
}

// turnAfter returns when this node's turn comes to write session s, counted from the instant from. While from
// is still in the future, it just returns from, because computing the turn requires a scan of the other
// sessions.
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

// Ended returns a copy of r that is marked as ended, if r is a live session of the named node, and otherwise
// false. The caller must know that the node and its children are dead, as the guard of a killed process does.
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

// noteDeathAt advances Beat to the time of death t, from which the history takes the end of the session's
// leases. The last renewal may be a second earlier, and the child may have done work since. Sessions of
// release 0.1 (Format 0) are left alone, because their Beat is not a time.
func (v *sessionValue) noteDeathAt(t time.Time) {
	if v.Format != 0 {
		v.Beat = max(v.Beat, uint64(max(0, t.UnixMilli())))
	}
}
