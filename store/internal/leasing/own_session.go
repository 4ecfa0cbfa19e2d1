package leasing

import (
	"fmt"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// ownSession is the identity of this node's session, and the content of its renewals.
type ownSession struct {
	config Config

	current   *session  // nil before the node has joined, and never afterwards
	lastNamed *session  // the last earlier session that an id named when it was replaced; may be nil
	count     int       // of sessions so far; it ends the key, so no key is used twice
	since     time.Time // when current began
	beganAt   Instant   // the same as an instant

	beat     uint64 // of the last renewal sent; it grows within a session
	hint     string // highlander.Member.Hint
	sentHint string // in the last renewal sent
}

// nextKey returns the key for the next session.
func (o *ownSession) nextKey() string { return fmt.Sprint(SessionPrefix, o.config.Key, "-", o.count+1) }

// nodeKey returns the Config.Key of the node that has begun a session.
func nodeKey(sessionKey string) string {
	key := strings.TrimPrefix(sessionKey, SessionPrefix)
	return key[:max(0, strings.LastIndex(key, "-"))]
}

// begin replaces the current session by s, whose key is from nextKey.
func (o *ownSession) begin(s *session, clock clock) {
	if o.current != nil && o.current.isNamed() {
		o.lastNamed = o.current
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

// isNamed reports whether an id names this node as its holder or heir. After an outage, it still does so
// by an earlier session.
func (o *ownSession) isNamed() bool {
	return o.current.isNamed() || (o.lastNamed != nil && o.lastNamed.isNamed())
}

func (o *ownSession) setHint(hint string) { o.hint = hint }

func (o *ownSession) hasUnsentHint() bool { return o.hint != o.sentHint }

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

func (o *ownSession) noteSent(renewal sessionValue) { o.beat, o.sentHint = renewal.Beat, renewal.Hint }

// retryBy has an unconfirmed renewal repeated no later than at.
func (o *ownSession) retryBy(at Instant) {
	if o.current != nil {
		o.current.retryBy(at)
	}
}
