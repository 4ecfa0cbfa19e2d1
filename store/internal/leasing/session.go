package leasing

import (
	"time"

	"highlander"
	"highlander/internal/placement"
)

// session is this node's view of a session, which may be its own or another node's.
type session struct {
	stored
	sessionValue
	seenRenewed     bool // the record has changed since this node's first snapshot
	endedBeforeSync bool // the session had already ended in this node's first snapshot

	// These fields are derived from the records of the ids: see idState.link.
	namedBy      map[*idState]struct{} // the ids whose record names this session as holder or heir
	held         int                   // the number of ids that this session holds
	spreadHeld   int                   // the number of held ids that take part in spreading
	holdingSince Instant               // when the session last became a holder; zero if it was one in the first snapshot
	namedAt      Instant               // when namedBy last became non-empty

	// This node's local knowledge of the session's process, which is not part of the record.
	defunct     bool    // the process is proved dead, or this node has replaced the session; never reset
	death       Death   // zero unless the death was proved
	expireAt    Instant // when to end the session after a proof of death on this host; otherwise zero
	proofFailed bool    // DeathProver.AwaitDeath has returned an error since the record last changed
}

// isGone reports whether s is nil (the id has no such holder or heir) or is marked as ended.
func isGone(s *session) bool { return s == nil || s.Ended }

// isLive reports whether a session is stored and has not ended.
func (s *session) isLive() bool { return s.revision != "" && !s.Ended }

// isNamed reports whether any id's record names the session as holder or heir.
func (s *session) isNamed() bool { return len(s.namedBy) > 0 }

// isUrgent reports whether every call of Ready must check the session, even in a crowd. That is the case if
// the session is a holder or heir, or if its record is missing. It is also the case if the session is defunct
// (see session.defunct) but not yet marked as ended.
func (s *session) isUrgent() bool { return s.isNamed() || s.revision == "" || (s.defunct && !s.Ended) }

// endedAt returns when the watch reported the last change of an ended session. It returns zero if s is nil or
// has not ended.
func endedAt(s *session) Instant {
	if s == nil || !s.Ended {
		return 0
	}
	return s.changedAt
}

// isOnRecord reports whether the server has any trace of the session: its own record, or an id's record that
// names it.
func (s *session) isOnRecord() bool { return s.revision != "" || s.isNamed() }

// liveNode returns the name of the session's node, or "" if the session has ended or is not stored.
func (s *session) liveNode() string {
	if s.Ended {
		return ""
	}
	return s.Node
}

func (s *session) member() highlander.Member {
	return highlander.Member{Node: s.Node, Since: s.Since, Release: s.Release}
}

// lastRenewal returns when a session was last renewed, by its owner's wall clock. Beat is normally that time
// in Unix milliseconds. In release 0.1, Beat is instead a counter that grows by one every TTL/4. A counter is
// recognized by its small value. Format cannot be used for this, because release 0.1 drops Format when it
// expires another node's session.
func (s *session) lastRenewal() time.Time {
	const maxCount = 1e10
	if s.Beat < maxCount {
		return s.Since.Add(time.Duration(max(s.Beat, 1)-1) * MaxRenewInterval(ttlOf(s.sessionValue)))
	}
	return time.UnixMilli(int64(s.Beat)).UTC()
}

// delayOf returns how long the session's node may take to notice a change. That is its poll interval, capped
// at its TTL, or zero if it does not poll.
func delayOf(s *session) time.Duration {
	return time.Duration(min(max(s.Delay, 0), ttlOf(s.sessionValue).Milliseconds())) * time.Millisecond
}

// rideOutOf returns how long after its last renewal the session's node may keep its children running (rule
// Ride out).
func rideOutOf(s *session) time.Duration {
	return time.Duration(min(max(s.RideOut, 0), MaxRideOut.Milliseconds())) * time.Millisecond
}

// rideOutLeft returns how much longer the children of a silent or expired session may keep running under rule
// Ride out. The result depends on the wall clocks of two nodes, so it is used only for status, and never for
// a decision about a lease.
func (s *session) rideOutLeft(clock clock) time.Duration {
	return min(rideOutOf(s), s.lastRenewal().Add(rideOutOf(s)).Sub(clock.timeOfDay()))
}

func (s *session) addID(id *idState) { s.namedBy[id] = struct{}{} }

func (s *session) removeID(id *idState) { delete(s.namedBy, id) }

// countHeld adds delta to s.held. It also adds delta to s.spreadHeld if the rank shows that the id takes part
// in spreading.
func (s *session) countHeld(rank placement.Rank, delta int) {
	s.held += delta
	if rank.IsSpread() {
		s.spreadHeld += delta
	}
}

// noteHolding records the time at which the session becomes a holder. Call it before idState.link, which
// makes a new holder indistinguishable from an existing holder.
func (s *session) noteHolding(now Instant) {
	if !s.holdsAny() {
		s.holdingSince = now
	}
}

// noteNamed records the time at which the session becomes a holder or heir. Like noteHolding, it must be
// called before idState.link. It does nothing if s is nil.
func (s *session) noteNamed(now Instant) {
	if s != nil && !s.isNamed() {
		s.namedAt = now
	}
}

// holdsAny reports whether an id names the session as its holder.
func (s *session) holdsAny() bool { return s.held > 0 }

// hasHeir reports whether the given session is the heir of any id that s holds.
func (s *session) hasHeir(heir *session) bool {
	for id := range s.namedBy {
		if id.holder == s && id.heir == heir {
			return true
		}
	}
	return false
}

// noteProof records the result of store.DeathProver.AwaitDeath for the session's process.
func (s *session) noteProof(proved bool, at time.Time) {
	if proved && !s.defunct {
		s.defunct, s.death = true, Death{At: at}
	}
	s.proofFailed = !proved
}

// noteDeath records a death that was proved on this host, and when this node should mark the session as
// ended.
func (s *session) noteDeath(death Death, expireAt Instant) {
	s.defunct, s.death, s.expireAt = true, death, expireAt
}
