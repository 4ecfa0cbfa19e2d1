package leasing

import "time"

// IsResting is the rule Rest: in a crowd, a node that is neither holder nor heir renews seldom.
//
// Such a node is also patient. Nothing depends on its writes, and if hundreds of nodes gave theirs up
// and reconnected, they would keep a slow server overloaded.
func (n *Node) IsResting() bool {
	return n.HasSession() && n.sessions.crowd.exists() && !n.own.isNamed()
}

// restingCrowd returns the crowd if this node rests, and otherwise the zero value.
func (n *Node) restingCrowd() crowd {
	if !n.IsResting() {
		return crowd{}
	}
	return n.sessions.crowd
}

// ReconnectWindow returns how long this node may put off a login after an error, so that the holders reach
// a restarted server first. It is zero unless this node rests.
func (n *Node) ReconnectWindow() time.Duration { return n.restingCrowd().loginWindow() }

// restEndsAt returns when to renew a session that states a rest.
func (n *Node) restEndsAt() Instant {
	self, crowd := n.own.current, n.sessions.crowd
	if !n.IsResting() || self.Hint != n.own.hint { // a repeated renewal with a newer hint may have been refused
		return n.now
	}

	at := self.wakesAt(n.validity.renewedAt)
	if interval := crowd.answerInterval(); interval > 0 && n.pause.isRollCallActive(&n.sessions, n.now) {
		first := n.pause.rollCallSeenAt.Add(time.Duration(mix(self.hash) % uint64(interval)))
		next := n.validity.renewedAt.Add(max(interval, n.pause.backoffInterval(n.validity.renewedAt)))
		at = min(at, max(first, next))
	}

	// A watch reports all records even if the server refuses writes. Only a renewal shows that it accepts
	// them, so this node sends one if no other node has since the watch began.
	_, isUnconfirmed := n.validity.awaitsRenewal()
	if isUnconfirmed || n.recovery.confirmedAt < n.watch.syncedAt {
		at = min(at, n.now)
	}

	// After an outage all nodes reconnect at once, and the renewal of a holder must not queue behind theirs.
	return max(at, n.watch.syncedAt.Add(crowd.turn(self.hash)))
}

// noteRenewalOfOther lets a resting node tell from the renewals of other nodes that the server works.
// While its own renewal is overdue, they prove nothing.
func (n *Node) noteRenewalOfOther() {
	if _, isUnconfirmed := n.validity.awaitsRenewal(); n.IsResting() && !isUnconfirmed {
		n.recovery.noteRenewal(n.now)
		n.ready.Renewed = true
	}
}
