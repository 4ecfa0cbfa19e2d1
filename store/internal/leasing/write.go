package leasing

import (
	"hash/fnv"
	"io"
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

// retryBy lets an unconfirmed write be repeated no later than at.
func (s *stored) retryBy(at Instant) {
	if s.retryAt != 0 {
		s.retryAt = min(s.retryAt, at)
	}
}

// mix scatters the bits of a hash.
func mix(h uint64) uint64 {
	h = (h ^ h>>31) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}

// plan is what a rule has decided about the record of an id. Rules return plans, and Node carries them
// out. A plan for later is not kept: the rule is asked again then, and whenever the id changes.
type plan struct {
	value     idValue
	at        Instant // when to write the value; Never if there is nothing to write
	recheckAt Instant // when the passing of time may change the decision
}

func writeAt(at Instant, value idValue) plan { return plan{value: value, at: at, recheckAt: Never} }

func waitUntil(at Instant) plan { return plan{at: Never, recheckAt: at} }
