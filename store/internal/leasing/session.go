package leasing

import (
	"fmt"
	"maps"
	"time"

	"highlander/internal/base/release"
)

// session is what a node knows of a session.
type session struct {
	stored
	sessionValue
	seenRenewed  bool // this node has seen it change
	endedEarlier bool // it had ended when this node first saw it

	// These follow from the records of the ids: see idState.link.
	namedBy      map[*idState]struct{} // the ids that name it as their holder or heir
	held         int                   // how many of them name it as their holder
	spreadHeld   int                   // how many of the held ids are spread
	holdingSince Instant               // when this node saw it get its first id; zero if it had one from the start

	// What this node knows of its process.
	over     bool    // the process is dead, or this node has replaced the session; never reset
	death    Death   // zero unless it was proved
	endAt    Instant // when this node ends it, as its host has proved the death; zero otherwise
	unproved bool    // a wait for the death has failed, and the session has not been renewed since
}

// noteProof notes the result of waiting for the death of the session's process.
func (s *session) noteProof(proved bool, at time.Time) {
	if proved && !s.over {
		s.over, s.death = true, Death{At: at}
	}
	s.unproved = !proved
}

// noteDeath notes a death that this host has proved, and when this node is to end the session.
func (s *session) noteDeath(death Death, endAt Instant) {
	s.over, s.death, s.endAt = true, death, endAt
}

// isOnRecord reports whether the session is stored, or the record of an id names it.
func (s *session) isOnRecord() bool { return s.revision != "" || len(s.namedBy) > 0 }

// isGone reports whether a session is nil, for nobody, or has ended.
func isGone(s *session) bool { return s == nil || s.Ended }

// isLive reports whether a session is stored and has not ended.
func (s *session) isLive() bool { return s.revision != "" && !s.Ended }

// holdsAny reports whether an id names the session as its holder.
func (s *session) holdsAny() bool { return s.held > 0 }

// sessionTable has the sessions of all nodes, including this node's.
type sessionTable struct {
	ownNode string // Config.Name

	// byKey also has the sessions that an id names and the server lacks. So the holder and the heir of
	// an id are always in the table, and sessions can be compared as pointers.
	byKey map[string]*session

	ttls ttlTracker
}

func newSessionTable(ownNode string, ttl time.Duration) sessionTable {
	return sessionTable{ownNode: ownNode, byKey: map[string]*session{}, ttls: newTTLTracker(ttl)}
}

// get returns the session of a key. An unknown session is added, as it may be alive.
func (t *sessionTable) get(key string, now Instant) *session {
	s := t.byKey[key]
	if s == nil {
		s = &session{stored: newStored(key, now), namedBy: map[*idState]struct{}{}}
		t.byKey[key] = s
	}
	return s
}

// apply updates a session from its record. synced is false for the first records that this node reads.
func (t *sessionTable) apply(s *session, r Record, synced bool, now Instant) {
	t.ttls.noteChange(s.sessionValue, r.session, now)
	s.endedEarlier = r.session.Ended && !synced
	s.seenRenewed = synced
	s.update(r, now)
	s.sessionValue = r.session
	s.unproved = false
}

// isResponsive reports whether a session is renewed on time. A node that has missed a renewal may
// be dead.
func (t *sessionTable) isResponsive(s *session, now Instant) bool {
	return !isGone(s) && now < s.changedAt.Add(t.timeout(s)/2)
}

func (n *Node) handleSessionChange(s *session, r Record) {
	if r.revision == s.revision {
		return
	}
	if n.sessions.confirmsExpiry(s, r) {
		n.ready.Expired = append(n.ready.Expired, Expiry{Node: r.session.Node, Dead: s.over, SilentFor: n.now.Sub(s.changedAt)})
	}
	if isNewerFormat(r.unreadable) && !isNewerFormat(s.unreadable) {
		n.ready.Unreadable = append(n.ready.Unreadable, Unreadable{Key: s.key, Release: r.session.Release, Err: r.unreadable})
	}

	before, isOwn := *s, s == n.own.current
	n.sessions.apply(s, r, n.watch.synced, n.now)

	if s.Ended != before.Ended || s.RollCall.Until != before.RollCall.Until {
		n.agenda.markNaming(s)
	}
	if s.Ended != before.Ended || s.Delay != before.Delay {
		n.agenda.markScheduled()
	}
	if isOwn && before.revision == "" { // no id is taken until the session is stored
		n.agenda.markAll(n.ids)
	}
	if s.isLive() != before.isLive() {
		n.spreading.noteNodesChanged(n.now)
	}
	if s.liveNode() != before.liveNode() || s.RollCall.Awaits != before.RollCall.Awaits {
		n.ready.PeersChanged = true
	}

	answer := n.pause.observe(s, before.sessionValue, isOwn, n.now)
	n.tokenFloor = max(n.tokenFloor, answer)
	if isOwn {
		n.confirmRenewal(s.Beat)
	}
}

// confirmsExpiry reports whether r shows that this node has ended the session s of another node,
// which has not begun a new session since.
func (t *sessionTable) confirmsExpiry(s *session, r Record) bool {
	endsNow := !s.Ended && r.session.Ended
	wasWrittenHere := s.retryAt != 0
	if !endsNow || !wasWrittenHere || s.Node == t.ownNode {
		return false
	}
	for _, other := range t.byKey {
		if other != s && other.Node == s.Node && !other.Ended {
			return false
		}
	}
	return true
}

// ownSession is the identity of this node's session, and the content of its renewals.
type ownSession struct {
	config Config

	current *session  // nil before the first Acquire or SetHint, and never afterwards
	count   int       // of sessions so far; it ends the key, so no key is used twice
	since   time.Time // when current began
	beganAt Instant   // the same as an instant

	beat     uint64 // of the last renewal sent; it grows within a session
	hint     string // highlander.Member.Hint
	sentHint string // in the last renewal sent
}

// nextKey returns the key for the next session.
func (o *ownSession) nextKey() string { return fmt.Sprint(SessionPrefix, o.config.Key, "-", o.count+1) }

// begin replaces the current session by s, whose key is from nextKey.
func (o *ownSession) begin(s *session, clock clock) {
	if o.current != nil {
		o.current.markOver() // all its leases have run out, so nobody has to wait for its TTL
	}
	o.current = s
	o.count++
	o.since, o.beganAt = clock.timeOfDay(), clock.now
	o.beat = 0
}

// includes reports whether a session is the current session of this node, or an earlier session that
// other nodes still consider live.
func (o *ownSession) includes(s *session) bool {
	return s == o.current || (!isGone(s) && nodeKey(s.key) == o.config.Key)
}

func (o *ownSession) setHint(hint string) { o.hint = hint }

func (o *ownSession) hasUnsentHint() bool { return o.hint != o.sentHint }

func (o *ownSession) noteSent(renewal sessionValue) { o.beat, o.sentHint = renewal.Beat, renewal.Hint }

// markOver notes that no child runs under the session any more.
func (s *session) markOver() { s.over = true }

// beginSession begins a new session. The first renewal writes its record.
func (n *Node) beginSession() {
	n.own.begin(n.sessions.get(n.own.nextKey(), n.now), n.clock)
	n.validity.restart(n.now)
	n.spreading.noteNewSession(n.own.since)
	n.agenda.markAll(n.ids)
	n.ready.PeersChanged = true
}

// validity decides how long the leases of this node last: the rules Renew, Valid and Ride out.
type validity struct {
	ttl     time.Duration
	rideOut time.Duration // Config.RideOut

	// renewedAt is when the newest renewal that the watch has reported was sent. No other node can
	// have seen that renewal earlier, so none expires the session before a TTL from then.
	renewedAt Instant

	sentAt        map[uint64]Instant // by beat, the renewals that the watch has not reported yet
	awaitingSince Instant            // see awaitsRenewal
	ride          ride
}

// restart begins a new session, whose first renewal is due at once.
func (v *validity) restart(now Instant) {
	v.renewedAt = now.Add(-MaxRenewInterval(v.ttl))
	v.sentAt = map[uint64]Instant{}
	v.ride = ride{releases: map[ClaimID]bool{}}
}

// noteSent is the rule Renew: the node notes its clock before it sends a renewal.
func (v *validity) noteSent(beat uint64, now Instant) {
	if len(v.sentAt) == 0 {
		v.awaitingSince = now
	}
	v.sentAt[beat] = now
}

// confirm extends the leases, because the watch has reported a renewal. It ignores a beat that is not
// outstanding, as in a record that was set back.
func (v *validity) confirm(beat uint64, now Instant) (latency time.Duration, ok bool) {
	sentAt, ok := v.sentAt[beat]
	if !ok {
		return 0, false
	}
	maps.DeleteFunc(v.sentAt, func(other uint64, _ Instant) bool { return other <= beat })
	v.renewedAt = max(v.renewedAt, sentAt)
	v.awaitingSince = now
	return now.Sub(sentAt), true
}

// safeEnd is the rule Valid: leases end 2 % before the TTL is over, which allows for two clocks that
// are each within 1 % of the true rate.
func (v *validity) safeEnd() Instant { return v.renewedAt.Add(v.ttl * 98 / 100) }

// end returns when the leases that are renewed with the session end.
func (v *validity) end() Instant { return max(v.safeEnd(), v.ride.end) }

// replaceOwnSession begins a new session if the last one has ended or run out.
func (n *Node) replaceOwnSession() {
	if !n.closing && (n.own.current.Ended || n.now >= n.validity.end()) {
		n.beginSession()
	}
}

func (n *Node) writeOwnSession() Instant {
	if n.closing {
		return n.endOwnSession()
	}
	return min(n.renew(), n.validity.end())
}

// renew sends a renewal if one is due, and returns when to look again.
func (n *Node) renew() Instant {
	self := n.own.current
	if self.isBeingWritten(n.now) {
		return self.retryAt
	}
	if at := n.renewalDueAt(); n.now < at {
		return at
	}

	value := n.own.nextRenewal(n.clock, &n.watch, n.pace.statedInterval())
	if n.pause.isCalled(&n.sessions) {
		value.RollCall, value.Answer = n.pause.shownRollCall(n.clock), n.answer()
	}
	n.own.noteSent(value)
	n.validity.noteSent(value.Beat, n.now)
	return n.writeSession(self, writeAt(n.now, value))
}

// awaitsRenewal reports whether the watch has yet to report a renewal, and since when it has
// reported none.
func (v *validity) awaitsRenewal() (since Instant, awaits bool) {
	return v.awaitingSince, len(v.sentAt) > 0
}

// isServerAway reports whether this node has waited for seconds for a renewal, or rides out an outage.
func (v *validity) isServerAway(now Instant) bool {
	since, awaits := v.awaitsRenewal()
	return v.isExtended() || (awaits && now.Sub(since) >= minSilence)
}

// nextRenewal returns the next value of the session's record, without its part in a roll call.
func (o *ownSession) nextRenewal(clock clock, w *watch, interval time.Duration) sessionValue {
	return sessionValue{
		Node:     o.config.Name,
		Process:  w.process,
		Since:    o.since,
		TTL:      o.config.TTL.Milliseconds(),
		Beat:     max(o.beat+1, uint64(max(0, clock.timeOfDay().UnixMilli()))),
		Format:   release.Format,
		Release:  release.Name(),
		Delay:    w.delay.Milliseconds(),
		Interval: interval.Milliseconds(),
		RideOut:  o.config.RideOut.Milliseconds(),
		Hint:     o.hint,
	}
}

// SetHint replaces the hint that the renewals carry. It begins a session if there is none, as a node
// that is ineligible from its start does not call Acquire.
func (n *Node) SetHint(hint string) {
	n.own.setHint(hint)
	if n.own.current == nil {
		n.beginSession()
	}
}

// confirmRenewal is called when the watch has reported the session of this node.
func (n *Node) confirmRenewal(beat uint64) {
	latency, ok := n.validity.confirm(beat, n.now)
	if !ok {
		return
	}
	n.pace.noteRenewal(latency)
	n.recovery.noteRenewal(n.now)
	n.agenda.noteRenewal()
	n.ready.Renewed = true
}

// HandleWriteError reports that a write has failed. While leases are running out, the node
// retries its renewal soon.
func (n *Node) HandleWriteError() {
	if n.IsHolding() {
		n.own.retryBy(n.now.Add(QuickRetry(n.config.TTL)))
	}
}

// retryBy has an unconfirmed renewal repeated no later than at.
func (o *ownSession) retryBy(at Instant) {
	if o.current != nil {
		o.current.retryBy(at)
	}
}

// retryBy lets an unconfirmed write be repeated no later than at.
func (s *stored) retryBy(at Instant) {
	if s.retryAt != 0 {
		s.retryAt = min(s.retryAt, at)
	}
}

// endOwnSession ends the session of a closing node, which would otherwise stay the heir of ids
// for a TTL. It does so even if the server lacks the session: others may know this node all the same,
// and wait for its answer to a roll call.
func (n *Node) endOwnSession() Instant {
	isUnknown := n.own.current.revision == "" && n.recovery.confirmedAt == 0
	if n.own.current.Ended || isUnknown {
		n.ready.Closed = true
		return Never
	}
	ended := n.own.nextRenewal(n.clock, &n.watch, n.pace.statedInterval())
	ended.Ended = true
	ended.Closed = true
	ended.RideOut = 0
	if n.pause.isCalled(&n.sessions) {
		ended.Answer = n.answer()
	}
	return n.writeSession(n.own.current, writeAt(n.now, ended))
}
