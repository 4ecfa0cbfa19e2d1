package leasing

import "time"

// IsResting reports whether this node rests, which it does while the cluster is a crowd and no id names the
// node as holder or heir. A resting node renews its session rarely (rule Rest).
//
// A resting node also uses longer timeouts (rule Patience). No lease depends on its writes, and hundreds of
// nodes that timed out and reconnected would keep a slow server overloaded.
func (n *Node) IsResting() bool {
	return n.HasSession() && n.sessions.crowd.exists() && !n.own.isNamed()
}

// restingCrowd returns the crowd if this node rests. Otherwise it returns the zero crowd, which adds no
// delays.
func (n *Node) restingCrowd() crowd {
	if !n.IsResting() {
		return crowd{}
	}
	return n.sessions.crowd
}

// ReconnectWindow returns how long the driver may delay reconnecting after an error, so that the holders
// reach a restarted server first (rule Take turns). It is zero unless this node rests.
func (n *Node) ReconnectWindow() time.Duration { return n.restingCrowd().loginWindow() }

// awakeRenewal is the latest renewal of a holder or heir that the watch has reported.
type awakeRenewal struct {
	session *session // nil if there was none
	at      Instant  // when it was reported; if session is nil, when the first snapshot arrived
}

// restEndsAt returns when this node's next renewal is due. It is called only while the node's stored session
// announces a rest.
func (n *Node) restEndsAt() Instant {
	self, crowd := n.own.current, n.sessions.crowd

	// Renew at once if this node has stopped resting, or if its stored session contains an old hint. Having
	// sent the new hint is not enough. The hint may have been sent in the retry of a slow renewal, and the
	// server may have stored the first attempt instead.
	if !n.IsResting() || self.Hint != n.own.hint {
		return n.now
	}

	at := self.wakesAt(n.validity.renewedAt)
	if interval := crowd.answerInterval(); interval > 0 && n.pause.isRollCallActive(&n.sessions, n.now) {
		first := n.pause.rollCallSeenAt.Add(time.Duration(mix(self.hash) % uint64(interval)))
		next := n.validity.renewedAt.Add(max(interval, n.pause.backoffInterval(n.validity.renewedAt)))
		at = min(at, max(first, next))
	}

	// Cut the rest short to retry an unconfirmed renewal. Also cut it short if the watch has not reported any
	// node's renewal since it started. A watch works even while the server refuses writes, so this node needs
	// a renewal to tell whether an outage is over.
	_, isUnconfirmed := n.validity.awaitsRenewal()
	if isUnconfirmed || n.recovery.confirmedAt < n.watch.syncedAt {
		at = min(at, n.now)
	}

	// After an outage all nodes reconnect at once. Wait for this node's turn, so that the renewals of holders
	// do not queue behind the renewals of resting nodes (rule Take turns).
	return max(at, n.watch.syncedAt.Add(crowd.turn(self.hash)))
}

// noteRenewalOfOther is called when the watch reports another node's renewal. A resting node rarely renews,
// so it takes the renewals of other nodes as evidence that the server works. It ignores them while its own
// renewal is unconfirmed, because they do not prove that its own writes reach the server.
func (n *Node) noteRenewalOfOther() {
	if _, isUnconfirmed := n.validity.awaitsRenewal(); n.IsResting() && !isUnconfirmed {
		n.recovery.noteRenewal(n.now)
		n.outage.noteRenewal(n.now)
		n.ready.Renewed = true
	}
}
