package leasing

import (
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

const (
	// roundInterval is the mean time between two rounds of spreading on one node, while records keep
	// changing.
	roundInterval = 250 * time.Millisecond

	// roundDelay is how long a round waits after a record has changed. The change often means that an id is
	// passing to its next holder. A round is slow, and would delay the new lease if it ran at once.
	roundDelay = 100 * time.Millisecond
)

// spreading schedules the rounds that balance ids across nodes (see [round]), and keeps the state that lasts
// from one round to the next. Balancing has to compare all ids, which is too expensive to do on every event.
// So rounds are rate-limited, and run only after a relevant change or when the last round asked for a retry.
type spreading struct {
	ttl time.Duration

	enabled       bool    // a claim of this node has asked for Placement.Spread; never reset
	changed       bool    // a relevant change has occurred since the last round
	earliestRound Instant // no round runs before this time, which limits the rate of rounds
	retryAt       Instant // when to run the next round even if nothing has changed, or Never

	// These fields make spreading cautious after trouble. This node waits longer before it requests moves if
	// a node has just joined or left (nodesChangedAt), or if this host has crashed recently (flaps). It
	// requests fewer moves if children have failed after their ids moved to this node (failedMoves).
	nodesChangedAt Instant
	flaps          flaps
	failedMoves    placement.FailedMoves[Instant]
}

func newSpreading(node string, ttl time.Duration) spreading {
	return spreading{ttl: ttl, retryAt: Never, flaps: flaps{host: nodename.Host(node), ttl: ttl}}
}

func (s *spreading) enable(now Instant) {
	s.enabled = true
	s.noteChange(now)
}

// noteChange schedules a round. The round runs no earlier than roundDelay after the first change since the
// previous round.
func (s *spreading) noteChange(now Instant) {
	if !s.changed {
		s.changed = true
		s.earliestRound = max(s.earliestRound, now.Add(roundDelay))
	}
}

func (s *spreading) noteNodesChanged(now Instant) {
	s.nodesChangedAt = now
	s.noteChange(now)
}

func (s *spreading) noteNewSession(since time.Time) { s.flaps.reset(since) }

func (s *spreading) noteLeaseEnd(c *claim, end highlander.LeaseEnd, now Instant) {
	s.failedMoves.NoteEnd(c.Placement, end, c.id.History.ends, now)
}

// concernsSpread reports whether a change of an id's record could affect the decisions of a round.
func concernsSpread(before, after idValue) bool {
	if !before.HolderRank.IsSpread() && !after.HolderRank.IsSpread() {
		return false
	}

	// Leave three fields out of the comparison. A round does not use Failures or Message. The field Since
	// changes only together with the token or the holder, and == is unreliable for times.
	before.Failures = after.Failures
	before.Message = after.Message
	before.Since = after.Since
	return before != after
}

// dueAt returns when the next round is due, or Never.
func (s *spreading) dueAt() Instant {
	switch {
	case !s.enabled:
		return Never
	case s.changed:
		return s.earliestRound
	default:
		return max(s.earliestRound, s.retryAt)
	}
}

// run runs one round of spreading. It returns the ids of which this node should become the heir, each as a
// [bid]. It also returns when to run another round even if nothing changes.
func (s *spreading) run(own contender, ids idTable) (_ []bid, retryAt Instant) {
	r := newRound(own, func(c placement.Candidate[Instant]) Instant {
		return c.SharesAt(s.nodesChangedAt, s.flaps.count(ids))
	})
	for _, id := range ids {
		r.add(id)
	}
	failed, fallsAt := s.failedMoves.Load(own.now)
	r.withdrawNeedlessMoves(failed)
	r.replaceStalledMoves()
	r.requestMoves(failed, fallsAt)
	r.balanceHeirs()

	// Schedule another round, in case the writes of these bids are lost.
	if len(r.bids) > 0 {
		r.retryBy(own.now.Add(writeTimeout(s.ttl)))
	}

	// Add jitter, so that the nodes do not all react to the same imbalance at the same moment.
	jitter := time.Duration(mix(own.self.hash^uint64(own.now)) % uint64(roundInterval))
	s.earliestRound = own.now.Add(roundInterval/2 + jitter)
	s.changed, s.retryAt = false, r.retryAt
	return r.bids, r.retryAt
}
