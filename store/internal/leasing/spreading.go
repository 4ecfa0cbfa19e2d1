package leasing

import (
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

const (
	// roundInterval is the mean time between two rounds of a node.
	roundInterval = 250 * time.Millisecond

	// roundDelay is how long a round waits after a change, so that it does not hold up the
	// hand-over that has caused it.
	roundDelay = 100 * time.Millisecond
)

// spreading decides when a round runs, and keeps what outlasts a round. Spreading needs to compare all
// ids, which is too costly for each event. So it runs in rounds, and only after something has changed.
type spreading struct {
	ttl time.Duration

	enabled       bool    // a claim of this node has asked for Placement.Spread; never reset
	changed       bool    // since the last round
	earliestRound Instant // limits the rate
	retryAt       Instant // a round is due then, even if nothing has changed; may be Never

	// Reasons for this node to ask for ids later, or for fewer.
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

// noteChange has a round run soon.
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

// concernsSpread reports whether a change of an id's record matters to a round.
func concernsSpread(before, after idValue) bool {
	if !before.HolderRank.IsSpread() && !after.HolderRank.IsSpread() {
		return false
	}
	before.Failures = after.Failures
	before.Message = after.Message
	before.Since = after.Since // it changes only with the token, and equal times may differ for ==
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

// run runs a round. It returns what to write, and when to run another if nothing changes.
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
	if len(r.bids) > 0 { // the writes may be lost
		r.retryBy(own.now.Add(writeTimeout(s.ttl)))
	}

	// The jitter keeps nodes from acting on the same counts at the same moment.
	jitter := time.Duration(mix(own.self.hash^uint64(own.now)) % uint64(roundInterval))
	s.earliestRound = own.now.Add(roundInterval/2 + jitter)
	s.changed, s.retryAt = false, r.retryAt
	return r.bids, r.retryAt
}
