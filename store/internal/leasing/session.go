package leasing

import (
	"fmt"
	"maps"

	"highlander/internal/base/release"
)

// session is what a node knows of a session.
type session struct {
	stored
	sessionValue
	namedBy      map[*idState]struct{} // the ids that name it as their holder or heir
	held         int                   // how many of them name it as their holder
	holdingSince Instant               // when this node saw it get its first id; zero if it had one from the start
	spreadHeld   int                   // how many spread ids it holds
	seenRenewed  bool                  // this node has seen it change
	over         bool                  // its process is dead, or this node has replaced it: nobody waits for its TTL
	endAt        Instant               // when this node ends it, as its host has proved its death; zero otherwise
	death        Death                 // zero unless it was proved
	endedEarlier bool                  // it had ended when this node first saw it
	unproved     bool                  // the death of its process could not be proved, and it has not been renewed since
}

// isGone reports whether a session is nil, for nobody, or has ended.
func isGone(s *session) bool { return s == nil || s.Ended }

// isLive reports whether a session is stored and has not ended.
func (s *session) isLive() bool { return s.revision != "" && !s.Ended }

// holdsAny reports whether an id names the session as its holder.
func (s *session) holdsAny() bool { return s.held > 0 }

// isResponsive reports whether a session is renewed on time. One that has missed a renewal may
// be dead.
func (n *Node) isResponsive(s *session) bool {
	return !isGone(s) && n.now < s.changedAt.Add(n.timeout(s)/2)
}

// session returns the session of a key. An unknown session is added, as it may be alive.
func (n *Node) session(key string) *session {
	s := n.sessions[key]
	if s == nil {
		s = &session{stored: newStored(key, n.now), namedBy: map[*idState]struct{}{}}
		n.sessions[key] = s
	}
	return s
}

func (n *Node) handleSessionChange(s *session, r Record) {
	if r.revision == s.revision {
		return
	}
	if n.hasExpired(s, r) {
		n.ready.Expired = append(n.ready.Expired, Expiry{Node: r.session.Node, Dead: s.over, SilentFor: n.now.Sub(s.changedAt)})
	}

	if r.session.Ended != s.Ended || r.session.RollCall.Until != s.RollCall.Until {
		n.markNaming(s)
	}
	if isLive := r.revision != "" && !r.session.Ended; isLive != s.isLive() {
		n.spreading.nodesChangedAt = n.now
		n.markSpreadChanged()
	}
	if r.session.Ended != s.Ended || r.session.Delay != s.Delay {
		n.markScheduled()
	}
	if s == n.self && s.revision == "" {
		n.markAllChanged()
	}

	if isNewerFormat(r.unreadable) && !isNewerFormat(s.unreadable) {
		n.ready.Unreadable = append(n.ready.Unreadable, Unreadable{Key: s.key, Release: r.session.Release, Err: r.unreadable})
	}

	peer, before := s.liveNode(), s.sessionValue
	n.retireTTL(s, r)
	s.endedEarlier = r.session.Ended && !n.synced
	s.seenRenewed = n.synced
	s.update(r, n.now)
	s.sessionValue = r.session
	s.unproved = false
	if s.liveNode() != peer || s.RollCall.Awaits != before.RollCall.Awaits {
		n.ready.PeersChanged = true
	}
	n.checkAnswer(s, before)
	if s == n.self {
		n.confirmRenewal(r.session.Beat)
	}
}

// hasExpired reports whether r shows that this node has ended the session of another node,
// which has not begun a new one since.
func (n *Node) hasExpired(s *session, r Record) bool {
	if s.Ended || s.retryAt == 0 || !r.session.Ended || s.Node == n.config.Name {
		return false
	}
	for _, other := range n.sessions {
		if other != s && other.Node == s.Node && !other.Ended {
			return false
		}
	}
	return true
}

// The session of this node.

// isOwn reports whether a session is the current one of this node, or an earlier one that other nodes
// still take for live.
func (n *Node) isOwn(s *session) bool {
	return s == n.self || (!isGone(s) && nodeKey(s.key) == n.config.Key)
}

// beginSession begins a new session. The first renewal writes its record.
func (n *Node) beginSession() {
	if n.self != nil {
		n.self.over = true // all its leases have run out: nobody has to wait for a TTL
	}
	n.sessionCount++
	n.self = n.session(fmt.Sprint(SessionPrefix, n.config.Key, "-", n.sessionCount))
	n.since = n.timeOfDay()
	n.sessionBeganAt = n.now
	n.ready.PeersChanged = true
	n.flapCount = -1
	n.beat = 0
	n.ride = ride{releases: map[ClaimID]bool{}}
	n.sentAt = map[uint64]Instant{}
	n.renewedAt = n.now.Add(-MaxRenewInterval(n.config.TTL))
	n.markAllChanged()
}

// validUntil is the rule Valid: leases end 2 % before the TTL is over, for two clocks that are
// each within 1 % of the true rate.
func (n *Node) validUntil() Instant { return n.renewedAt.Add(n.config.TTL * 98 / 100) }

// sessionEnd returns when the leases that are renewed with the session end.
func (n *Node) sessionEnd() Instant { return max(n.validUntil(), n.ride.end) }

// replaceOwnSession begins a new session if the last one has ended or run out.
func (n *Node) replaceOwnSession() {
	if !n.closing && (n.self.Ended || n.now >= n.sessionEnd()) {
		n.beginSession()
	}
}

func (n *Node) writeOwnSession() Instant {
	if n.closing {
		return n.endOwnSession()
	}
	return min(n.renew(), n.sessionEnd())
}

// renew is the rule Renew: the node notes its clock before it sends a renewal.
func (n *Node) renew() Instant {
	if n.self.isBeingWritten(n.now) {
		return n.self.retryAt
	}
	if at := n.renewalDueAt(); n.now < at {
		return at
	}

	value := n.nextRenewal()
	if n.isCalled() {
		value.RollCall, value.Answer = n.ownRollCall(), n.answer()
	}
	if len(n.sentAt) == 0 {
		n.awaitingSince = n.now
	}
	n.beat, n.sentHint = value.Beat, value.Hint
	n.sentAt[n.beat] = n.now
	next, _ := n.write(&n.self.stored, n.now, Record{session: value})
	return next
}

// awaitsRenewal reports whether the watch has yet to report a renewal, and since when it has
// reported none.
func (n *Node) awaitsRenewal() (since Instant, awaits bool) {
	return n.awaitingSince, len(n.sentAt) > 0
}

// isServerAway reports whether this node has waited for seconds for a renewal, or rides out an outage.
func (n *Node) isServerAway() bool {
	since, awaits := n.awaitsRenewal()
	return n.isExtended() || (awaits && n.now.Sub(since) >= minSilence)
}

func (n *Node) nextRenewal() sessionValue {
	return sessionValue{
		Node:     n.config.Name,
		Process:  n.process,
		Since:    n.since,
		TTL:      n.config.TTL.Milliseconds(),
		Beat:     max(n.beat+1, uint64(max(0, n.timeOfDay().UnixMilli()))),
		Format:   release.Format,
		Release:  release.Name(),
		Delay:    n.watchDelay.Milliseconds(),
		Interval: n.statedInterval().Milliseconds(),
		RideOut:  n.config.RideOut.Milliseconds(),
		Hint:     n.hint,
	}
}

// SetHint replaces the hint that the renewals carry. It begins a session if there is none, as a node
// that is ineligible from its start does not call Acquire.
func (n *Node) SetHint(hint string) {
	n.hint = hint
	if n.self == nil {
		n.beginSession()
	}
}

// confirmRenewal extends all leases, as the watch has reported a renewal.
func (n *Node) confirmRenewal(beat uint64) {
	sentAt, ok := n.sentAt[beat]
	if !ok {
		return
	}
	maps.DeleteFunc(n.sentAt, func(other uint64, _ Instant) bool { return other <= beat })
	n.renewedAt = max(n.renewedAt, sentAt)
	n.awaitingSince = n.now
	n.latency.add(n.now.Sub(sentAt))
	n.recovery.noteRenewal(n.now, n.config.TTL)
	n.ready.Renewed = true
	n.markAfterRenewal()
}

// HandleWriteError reports that a write has failed. While leases are running out, the node
// retries its renewal soon.
func (n *Node) HandleWriteError() {
	if n.IsHolding() {
		n.retryRenewalBy(n.now.Add(QuickRetry(n.config.TTL)))
	}
}

func (n *Node) retryRenewalBy(at Instant) {
	if n.self != nil && n.self.retryAt != 0 {
		n.self.retryAt = min(n.self.retryAt, at)
	}
}

// endOwnSession ends the session of a closing node, which would otherwise stay the heir of ids
// for a TTL. It does so even if the server lacks the session: others may know this node all the same,
// and wait for its answer to a roll call.
func (n *Node) endOwnSession() Instant {
	isUnknown := n.self.revision == "" && n.recovery.confirmedAt == 0
	if n.self.Ended || isUnknown {
		n.ready.Closed = true
		return Never
	}
	ended := n.nextRenewal()
	ended.Ended = true
	ended.Closed = true
	ended.RideOut = 0
	if n.isCalled() {
		ended.Answer = n.answer()
	}
	next, _ := n.write(&n.self.stored, n.now, Record{session: ended})
	return next
}
