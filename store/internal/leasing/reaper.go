package leasing

import "time"

// reaper decides, at one moment, when to expire and delete the sessions of other nodes and the earlier
// sessions of this node. It changes nothing.
type reaper struct {
	clock
	sessions     *sessionTable
	self         *session
	restingCrowd crowd   // Node.restingCrowd
	pausedUntil  Instant // a silent session does not expire before: the server may have lost its renewals

	isSteady    bool // the renewals of this node are being confirmed
	steadySince Instant
}

// dueAt returns when to look at a session again. If that time has come, this node writes nextValue.
// The two are separate because every Ready asks about every session, and few are due.
func (r *reaper) dueAt(s *session) Instant {
	switch {
	case s.isBeingWritten(r.now):
		return s.retryAt
	case isNewerFormat(s.unreadable): // this node cannot know what ends such a session
		return Never
	case s.revision == "":
		return r.crowdTurnAfter(s, s.changedAt)
	case s.Ended:
		return r.deletesAt(s)
	default:
		return r.endsAt(s)
	}
}

// nextValue returns what replaces a session that is due. A missing session is created, a live session
// is ended, and an ended session is deleted.
func (r *reaper) nextValue(s *session) sessionValue {
	switch {
	case s.revision == "": // Missing: somebody may have deleted the record of a live session
		return sessionValue{Beat: 1, TTL: r.sessions.longestTTL().Milliseconds()}
	case s.Ended:
		return sessionValue{}
	}

	ended := s.sessionValue
	ended.Ended, ended.Closed = true, s.death.Closed
	if s.defunct || !s.holdsAny() { // no child can be riding out an outage
		ended.RideOut = 0
	}
	ended.noteDeathAt(s.death.At)
	return ended
}

// endsAt is the rule Expire.
func (r *reaper) endsAt(s *session) Instant {
	switch {
	case s.expireAt != 0: // only the nodes of its host have this proof, and they have their own turns
		return s.expireAt
	case s.defunct: // few nodes know that
		return r.turnAfter(s, s.changedAt)
	default:
		return r.crowdTurnAfter(s, max(r.pausedUntil, r.expiry(s)))
	}
}

// expiry returns when a session may be expired, unless it is renewed before.
func (r *reaper) expiry(s *session) Instant {
	timeout, silentFrom := r.sessions.timeout(s), s.silentFrom(s.changedAt)
	expiry := silentFrom.Add(timeout + rideOutOf(s))

	// A node that rides out gets its TTL to reconnect after an outage that this node has shared.
	// Otherwise the first node to reconnect would expire all others.
	if r.isSteady {
		return min(expiry, max(silentFrom, r.steadySince).Add(timeout))
	}
	return expiry
}

// deletesAt keeps an ended session until no id names it, and every node has seen it end.
func (r *reaper) deletesAt(s *session) Instant {
	if s.isNamed() {
		return Never
	}

	// While its children may be riding out an outage, status needs the record to list the node as missing.
	if at := s.changedAt.Add(rideOutOf(s)); r.now < at && s.rideOutLeft(r.clock) > 0 {
		return min(at, r.now.Add(s.rideOutLeft(r.clock)))
	}

	// If every node waited for a TTL, nodes that each live for less would leave their sessions behind
	// for ever.
	if s.endedBeforeSync && !r.mayBeAwaited(s) {
		return r.pausedUntil
	}
	return r.turnAfter(s, max(r.pausedUntil, s.changedAt.Add(r.sessions.timeout(s))))
}

// mayBeAwaited reports whether a node that has yet to reconnect may need to see an ended session for
// its roll call. After a loss of records, only an answer shows that there may be such nodes.
func (r *reaper) mayBeAwaited(s *session) bool {
	age := r.timeOfDay().Sub(s.lastRenewal())
	if s.Answer != 0 && age < r.sessions.timeout(s) {
		return true
	}
	return age < MaxTTL && len(r.sessions.census.peers) > 0
}

// turnAfter returns this node's turn to write a session after the instant from. Until then it returns
// from, since finding the turn takes a look at the other sessions.
func (r *reaper) turnAfter(s *session, from Instant) Instant {
	if r.now < from {
		return from
	}
	return from.Add(r.sessions.turn(&s.stored, r.self, nil, 0))
}

// crowdTurnAfter is turnAfter for a write that all nodes see fall due at the same time.
func (r *reaper) crowdTurnAfter(s *session, from Instant) Instant {
	return r.turnAfter(s, from.Add(r.restingCrowd.turn(s.hash^r.self.hash)))
}

// Ended returns the record with its session ended, if it is a live session of the named node,
// which has just died.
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

// noteDeathAt dates a session's end for the history. Its last renewal may be a second earlier,
// before things that its child still did.
func (v *sessionValue) noteDeathAt(t time.Time) {
	if v.Format != 0 {
		v.Beat = max(v.Beat, uint64(max(0, t.UnixMilli())))
	}
}
