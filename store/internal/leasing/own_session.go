package leasing

import (
	"fmt"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// ownSession tracks which session is this node's current session, and builds the values that renew it.
type ownSession struct {
	config Config

	current *session // nil until Node.Join, and never nil afterwards

	// lastNamed is the most recent earlier session that was a holder or heir when this node replaced it. It
	// is nil if there was no such session.
	lastNamed *session

	count   int       // the number of sessions begun; used as a key suffix, so that keys are never reused
	since   time.Time // when the current session began, on the wall clock
	beganAt Instant   // when the current session began, on the monotonic clock

	beat     uint64 // sessionValue.Beat of the last renewal sent; grows within a session
	hint     string // the text to publish as highlander.Member.Hint
	sentHint string // the hint in the last renewal sent

	createBeat uint64 // sessionValue.Beat of the last write that was to create the session's record
	mayUpdate  bool   // the server has stored a write that needs the rights of a renewal, in any session

	// isJoining is true from this node's first write of a session until a request fails. Meanwhile the server
	// is expected to store that write, even if the watch has not reported it yet.
	isJoining bool
}

// nextKey returns the key for the next session.
func (o *ownSession) nextKey() string { return fmt.Sprint(SessionPrefix, o.config.Key, "-", o.count+1) }

// nodeKey returns the Config.Key of the node that owns the session with the given key.
func nodeKey(sessionKey string) string {
	key := strings.TrimPrefix(sessionKey, SessionPrefix)
	return key[:max(0, strings.LastIndex(key, "-"))]
}

// begin makes s the current session. The key of s must come from nextKey.
func (o *ownSession) begin(s *session, clock clock) {
	if o.current != nil && o.current.isNamed() {
		o.lastNamed = o.current
	}
	o.current = s
	o.count++
	o.since, o.beganAt = clock.timeOfDay(), clock.now
	o.beat = 0
}

// includes reports whether s is this node's current session, or one of its earlier sessions that is not yet
// marked as ended.
func (o *ownSession) includes(s *session) bool {
	return s == o.current || (!isGone(s) && nodeKey(s.key) == o.config.Key)
}

// isNamed reports whether any id's record names this node as holder or heir. It also checks lastNamed,
// because after an outage the records still name the node's earlier session.
func (o *ownSession) isNamed() bool {
	return o.current.isNamed() || (o.lastNamed != nil && o.lastNamed.isNamed())
}

func (o *ownSession) setHint(hint string) { o.hint = hint }

func (o *ownSession) hasUnsentHint() bool { return o.hint != o.sentHint }

// nextRenewal returns the session value for the next renewal. The caller adds the fields for roll calls and
// rests.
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
		Reads:    w.delay == 0,
		Purges:   true,
	}
}

func (o *ownSession) noteSent(renewal sessionValue) {
	o.beat, o.sentHint = renewal.Beat, renewal.Hint
	if o.current.revision == "" {
		o.isJoining = o.isJoining || o.createBeat == 0
		o.createBeat = renewal.Beat
	}
}

func (o *ownSession) noteFailure() { o.isJoining = false }

// noteStored is called when the watch reports the record of the current session.
func (o *ownSession) noteStored() {
	if o.current.revision != "" && (o.config.SingleRight || o.current.Beat > o.createBeat) {
		o.mayUpdate = true
	}
}

// awaitsFirstUpdate reports whether the session's record is stored, but this node has yet to show that it may
// update a record too.
func (o *ownSession) awaitsFirstUpdate() bool { return !o.mayUpdate && o.current.revision != "" }

// retryBy makes sure that an unconfirmed renewal is retried no later than the given instant.
func (o *ownSession) retryBy(at Instant) {
	if o.current != nil {
		o.current.retryBy(at)
	}
}
