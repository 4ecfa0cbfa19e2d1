package leasing

import "time"

// A node waits for the longest TTL in the cluster wherever it cannot tell who holds a lease.
// Only the TTLs of nodes that may still hold one count: a node that had a long TTL last month
// must not lengthen today's pauses.

// ttlOf returns the TTL that a session states, or zero if it states none.
func ttlOf(value sessionValue) time.Duration {
	if value.TTL < MinTTL.Milliseconds() {
		return 0
	}
	return time.Duration(min(value.TTL, MaxTTL.Milliseconds())) * time.Millisecond
}

// retireTTL lets the TTL of a live session count for a while after its record r has ended,
// disappeared or lost its TTL.
func (n *Node) retireTTL(s *session, r Record) {
	ttl := ttlOf(s.sessionValue)
	if s.Ended || ttl <= n.config.TTL || !r.session.Ended && ttlOf(r.session) >= ttl {
		return
	}

	// A session that has disappeared may still hold leases. One that has ended holds none, but
	// its node may be about to begin another.
	until := n.now.Add(ttl)
	if r.session.Ended {
		until = n.now.Add(n.config.TTL)
	}
	n.retiredTTLs[ttl] = max(n.retiredTTLs[ttl], until)
}

// updateLongestTTL sets longestTTL from the sessions that count now.
func (n *Node) updateLongestTTL() {
	n.longestTTL = n.config.TTL
	for _, s := range n.sessions {
		if !s.Ended {
			n.longestTTL = max(n.longestTTL, ttlOf(s.sessionValue))
		}
	}
	for ttl, until := range n.retiredTTLs {
		if until <= n.now {
			delete(n.retiredTTLs, ttl)
		} else {
			n.longestTTL = max(n.longestTTL, ttl)
		}
	}
}

// timeout returns how long a session may go without a renewal: its own TTL, or the longest TTL if
// its own is unknown.
func (n *Node) timeout(s *session) time.Duration {
	if ttl := ttlOf(s.sessionValue); ttl > 0 {
		return ttl
	}
	return n.longestTTL
}

// delayOf returns how long the node of a session may take to notice a change.
func delayOf(s *session) time.Duration {
	return time.Duration(min(max(s.Delay, 0), ttlOf(s.sessionValue).Milliseconds())) * time.Millisecond
}

// longestDelay returns how long the slowest watch in the cluster may take to notice a change.
func (n *Node) longestDelay() time.Duration {
	delay := n.watch.delay
	for _, s := range n.sessions {
		if !s.Ended {
			delay = max(delay, delayOf(s))
		}
	}
	return delay
}
