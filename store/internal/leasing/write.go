package leasing

import (
	"hash/fnv"
	"io"
)

// stored is the state that a node keeps for every record, whether a session, an id or a checkpoint. An empty
// revision means that the server does not store the record.
type stored struct {
	key, revision string
	unreadable    error   // why the value could not be parsed, or nil
	hash          uint64  // a hash of the key, from which turns and other pseudo-random orders are derived
	changedAt     Instant // when the watch reported the last change
	retryAt       Instant // when this node may retry its unconfirmed write; 0 if there is no such write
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

// isBeingWritten reports whether this node's last write of the record is unconfirmed and not yet due for a
// retry.
func (s *stored) isBeingWritten(now Instant) bool { return now < s.retryAt }

// retryBy brings the retry of an unconfirmed write forward, so that it is due no later than the given
// instant.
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

// plan is a rule's decision about an id's record: what to write, and when. Rules return plans, and
// Node.writeID carries them out. A plan that is not due yet is not kept. Instead, the rule is evaluated again
// at the planned time, and whenever the id changes.
type plan struct {
	value     idValue
	at        Instant // when to write the value; Never if there is nothing to write
	recheckAt Instant // when to evaluate the rule again, because its result may change with time alone
}

func writeAt(at Instant, value idValue) plan { return plan{value: value, at: at, recheckAt: Never} }

func waitUntil(at Instant) plan { return plan{at: Never, recheckAt: at} }
