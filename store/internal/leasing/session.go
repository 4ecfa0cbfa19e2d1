package leasing

import (
	"time"

	"highlander"
	"highlander/internal/placement"
)

// session is what a node knows of a session.
type session struct {
	stored
	sessionValue
	seenRenewed     bool // this node has seen it change
	endedBeforeSync bool // it had ended when this node first saw it

	// These follow from the records of the ids: see idState.link.
	namedBy      map[*idState]struct{} // the ids that name it as their holder or heir
	held         int                   // how many of them name it as their holder
	spreadHeld   int                   // how many of the held ids are spread
	holdingSince Instant               // when this node saw it get its first id; zero if it had one from the start
	namedAt      Instant               // when this node saw an id name it while no other id did

	// What this node knows of its process.
	defunct     bool    // the process is dead, or this node has replaced the session; never reset
	death       Death   // zero unless it was proved
	expireAt    Instant // when this node ends it, as its host has proved the death; zero otherwise
	proofFailed bool    // a wait for the death has failed, and the session has not been renewed since
}

// isGone reports whether a session is nil, for nobody, or has ended.
func isGone(s *session) bool { return s == nil || s.Ended }

// isLive reports whether a session is stored and has not ended.
func (s *session) isLive() bool { return s.revision != "" && !s.Ended }

// isNamed reports whether an id names the session as its holder or heir.
func (s *session) isNamed() bool { return len(s.namedBy) > 0 }

// isUrgent reports whether an id may depend on the session, its record is missing, or this node knows
// that it is over and has yet to end it.
func (s *session) isUrgent() bool { return s.isNamed() || s.revision == "" || (s.defunct && !s.Ended) }

// endedAt returns when this node saw a session end, or zero if it is live or nil.
func endedAt(s *session) Instant {
	if s == nil || !s.Ended {
		return 0
	}
	return s.changedAt
}

// isOnRecord reports whether the session is stored, or the record of an id names it.
func (s *session) isOnRecord() bool { return s.revision != "" || s.isNamed() }

// liveNode returns the node of a session that is stored and has not ended, and otherwise "".
func (s *session) liveNode() string {
	if s.Ended {
		return ""
	}
	return s.Node
}

func (s *session) member() highlander.Member {
	return highlander.Member{Node: s.Node, Since: s.Since, Release: s.Release}
}

// lastRenewal returns when a session was last renewed, by the clock of its node. Beat is
// that time in Unix milliseconds, except that the first release counts its renewals, four to a
// TTL. Only the size tells which it is, as the first release drops Format when it expires a session.
func (s *session) lastRenewal() time.Time {
	const maxCount = 1e10
	if s.Beat < maxCount {
		return s.Since.Add(time.Duration(max(s.Beat, 1)-1) * MaxRenewInterval(ttlOf(s.sessionValue)))
	}
	return time.UnixMilli(int64(s.Beat)).UTC()
}

// delayOf returns how long the node of a session may take to notice a change.
func delayOf(s *session) time.Duration {
	return time.Duration(min(max(s.Delay, 0), ttlOf(s.sessionValue).Milliseconds())) * time.Millisecond
}

// rideOutOf returns for how long after its last renewal the node of a session may ride out an outage.
func rideOutOf(s *session) time.Duration {
	return time.Duration(min(max(s.RideOut, 0), MaxRideOut.Milliseconds())) * time.Millisecond
}

// rideOutLeft returns for how long the children of a silent or expired session may go on, by the time
// of day. It is for status only.
func (s *session) rideOutLeft(clock clock) time.Duration {
	return min(rideOutOf(s), s.lastRenewal().Add(rideOutOf(s)).Sub(clock.timeOfDay()))
}

func (s *session) addID(id *idState) { s.namedBy[id] = struct{}{} }

func (s *session) removeID(id *idState) { delete(s.namedBy, id) }

// countHeld adds to the number of ids that the session holds with a rank.
func (s *session) countHeld(rank placement.Rank, delta int) {
	s.held += delta
	if rank.IsSpread() {
		s.spreadHeld += delta
	}
}

// noteHolding is called before a record that names the session as its holder is applied.
func (s *session) noteHolding(now Instant) {
	if !s.holdsAny() {
		s.holdingSince = now
	}
}

// noteNamed is called before a record that names the session is applied. The session may be nil.
func (s *session) noteNamed(now Instant) {
	if s != nil && !s.isNamed() {
		s.namedAt = now
	}
}

// holdsAny reports whether an id names the session as its holder.
func (s *session) holdsAny() bool { return s.held > 0 }

// hasHeir reports whether heir is next for any id that s holds.
func (s *session) hasHeir(heir *session) bool {
	for id := range s.namedBy {
		if id.holder == s && id.heir == heir {
			return true
		}
	}
	return false
}

// noteProof notes the result of waiting for the death of the session's process.
func (s *session) noteProof(proved bool, at time.Time) {
	if proved && !s.defunct {
		s.defunct, s.death = true, Death{At: at}
	}
	s.proofFailed = !proved
}

// noteDeath notes a death that this host has proved, and when this node is to end the session.
func (s *session) noteDeath(death Death, expireAt Instant) {
	s.defunct, s.death, s.expireAt = true, death, expireAt
}
