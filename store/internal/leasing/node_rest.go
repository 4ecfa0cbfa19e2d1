package leasing

import "time"

// mayRest is the rule Rest: in a crowd, a node that is neither holder nor heir renews seldom.
func (n *Node) mayRest() bool { return n.sessions.crowd.exists() && !n.own.current.isNamed() }

// nextRest returns the rest that the next renewal states, or zero.
func (n *Node) nextRest() time.Duration {
	if !n.mayRest() {
		return 0
	}
	return n.sessions.crowd.rest()
}

// restEndsAt returns when to renew a session that states a rest.
func (n *Node) restEndsAt() Instant {
	self, crowd := n.own.current, n.sessions.crowd
	if !n.mayRest() || self.Hint != n.own.hint {
		return n.now
	}

	at := self.wakesAt(n.validity.renewedAt)
	if n.pause.isCalled(&n.sessions) {
		interval := crowd.slowedDown(n.pause.answerInterval(self, n.validity.renewedAt, n.clock))
		at = min(at, n.validity.renewedAt.Add(interval))
	}

	// A watch reports all records even if the server refuses writes. Only a renewal shows that it accepts
	// them, so this node sends one if no other node has since the watch began.
	_, isUnconfirmed := n.validity.awaitsRenewal()
	if isUnconfirmed || n.recovery.confirmedAt < n.watch.syncedAt {
		at = min(at, n.now)
	}

	// After an outage all nodes reconnect at once, and the renewal of a holder must not queue behind theirs.
	return max(at, n.watch.syncedAt.Add(crowd.turn(mix(self.hash))))
}

// noteRenewalOfOther lets a resting node tell from the renewals of other nodes that the server works.
// While its own renewal is overdue, they prove nothing.
func (n *Node) noteRenewalOfOther() {
	if _, isUnconfirmed := n.validity.awaitsRenewal(); n.IsResting() && !isUnconfirmed {
		n.recovery.noteRenewal(n.now)
		n.ready.Renewed = true
	}
}
