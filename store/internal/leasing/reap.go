package leasing

import "time"

// reapSessions applies the rules for the sessions of other nodes, and for earlier ones of this
// node. It returns when to look again.
func (n *Node) reapSessions() Instant {
	next := Never
	for _, s := range n.sessions {
		if s != n.own.current {
			next = min(next, n.reap(s))
		}
	}
	return next
}

// forgetDeletedSessions drops the sessions that are neither stored nor named.
func (n *Node) forgetDeletedSessions() {
	for _, s := range n.sessions {
		if s != n.own.current && s.revision == "" && len(s.namedBy) == 0 && !s.isBeingWritten(n.now) {
			delete(n.sessions, s.key)
			n.agenda.markScheduled()
		}
	}
}

func (n *Node) reap(s *session) Instant {
	switch {
	case s.isBeingWritten(n.now):
		return s.retryAt
	case isNewerFormat(s.unreadable): // this node cannot know what ends such a session
		return Never
	case s.revision == "":
		return n.recreateSession(s)
	case s.Ended:
		return n.deleteSession(s)
	default:
		return n.expireSession(s)
	}
}

// recreateSession is the rule Missing. Somebody may have deleted the record of a live session.
func (n *Node) recreateSession(s *session) Instant {
	return n.writeSession(s, s.changedAt, sessionValue{Beat: 1, TTL: n.longestTTL.Milliseconds()})
}

// expireSession is the rule Expire.
func (n *Node) expireSession(s *session) Instant {
	at := max(n.pausedUntil, n.expiryOfSession(s))
	ended := s.sessionValue
	ended.Ended, ended.Closed = true, s.death.Closed
	if s.RideOut != 0 && (s.over || !s.holdsAny()) { // no child goes on
		ended.RideOut = 0
	}
	if s.over {
		at = s.changedAt
	}
	ended.noteDeathAt(s.death.At)
	if s.endAt != 0 { // most nodes have no proof, so they get no turn
		next, _ := n.write(&s.stored, s.endAt, Record{session: ended})
		return next
	}
	return n.writeSession(s, at, ended)
}

// deleteSession deletes an ended session that no id names, once every node has seen it end.
func (n *Node) deleteSession(s *session) Instant {
	if len(s.namedBy) > 0 {
		return Never
	}
	if at := s.changedAt.Add(rideOutOf(s)); n.now < at && n.rideLeft(s) > 0 { // status names its node
		return min(at, n.now.Add(n.rideLeft(s)))
	}

	// Nodes that each live for less than a TTL would leave their sessions behind for ever.
	if s.endedEarlier && !n.mayBeAwaited(s) {
		next, _ := n.write(&s.stored, n.pausedUntil, Record{})
		return next
	}
	return n.writeSession(s, max(n.pausedUntil, s.changedAt.Add(n.timeout(s))), sessionValue{})
}

// mayBeAwaited reports whether a node that has yet to reconnect may need to see an ended session for
// its roll call. After a loss of records, only an answer shows that there may be such nodes.
func (n *Node) mayBeAwaited(s *session) bool {
	age := n.timeOfDay().Sub(s.lastRenewal())
	if s.Answer != 0 && age < n.timeout(s) {
		return true
	}
	return age < MaxTTL && len(n.Peers()) > 0
}

// writeSession writes a session when it is this node's turn after the instant from.
func (n *Node) writeSession(s *session, from Instant, value sessionValue) Instant {
	if n.now < from {
		return from
	}
	next, _ := n.write(&s.stored, from.Add(n.turn(&s.stored, nil, 0)), Record{session: value})
	return next
}

// Ended returns the record with its session ended, if it is a live session of the named node,
// which has just died.
func (r Record) Ended(node string, now time.Time) (Record, bool) {
	if !r.isSession() || r.session.Node != node || r.session.Ended || isNewerFormat(r.unreadable) {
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
