package leasing

import (
	"hash/fnv"
	"io"
	"time"
)

// stored is what a node knows of any record.
type stored struct {
	key, revision string
	unreadable    error   // Record.unreadable
	hash          uint64  // of the key
	changedAt     Instant // when the watch reported the last change
	retryAt       Instant // when this node may repeat a write that the watch has not reported; 0 if there is none
}

func newStored(key string, now Instant) stored {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	return stored{key: key, hash: h.Sum64(), changedAt: now}
}

func (s *stored) update(r Record, now Instant) {
	s.revision = r.revision
	s.unreadable = r.unreadable
	s.changedAt = now
	s.retryAt = 0
}

func (s *stored) noteWrite(retryAt Instant) { s.retryAt = retryAt }

// isBeingWritten reports whether the watch may still report this node's last write.
func (s *stored) isBeingWritten(now Instant) bool { return now < s.retryAt }

// write replaces the stored record by r, but not before the instant at, nor while the last
// write may still be reported. It returns when to decide again.
func (n *Node) write(s *stored, at Instant, r Record) (next Instant, written bool) {
	if s.isBeingWritten(n.now) {
		return s.retryAt, false
	}
	if n.now < at {
		return at, false
	}

	s.noteWrite(n.now.Add(n.pace.repeatInterval(n.renewsAsHolder())))
	r.key = s.key
	r.revision = s.revision
	n.ready.Writes = append(n.ready.Writes, r)
	return s.retryAt, true
}

// turn returns how long this node lets others write a record first. To avoid conflicts the heir
// goes first, then the others, in an order that differs for each record and token.
func (t *sessionTable) turn(s *stored, self, heir *session, token uint64) time.Duration {
	if heir == self {
		return 0
	}

	draw := func(other *session) uint64 { return mix(s.hash ^ other.hash ^ token) }
	own := draw(self)
	var wait time.Duration
	for _, other := range t.byKey {
		if !other.Ended && (other == heir || draw(other) < own) {
			if wait += turnTime; wait >= maxTurnWait {
				break
			}
		}
	}
	if !isGone(heir) { // an heir that polls learns of its turn later
		wait += delayOf(heir)
	}
	return wait
}

// plan is what a rule has decided about a record. Rules return plans, and Node carries them out. A plan
// for later is not kept: the rule is asked again then, and whenever its state changes.
type plan[T recordValue] struct {
	value     T
	at        Instant // when to write the value; Never if there is nothing to write
	recheckAt Instant // when the passing of time may change the decision
}

func writeAt[T recordValue](at Instant, value T) plan[T] {
	return plan[T]{value: value, at: at, recheckAt: Never}
}

func waitUntil[T recordValue](at Instant) plan[T] { return plan[T]{at: Never, recheckAt: at} }
