package leasing

import "slices"

// Join begins this node's first session. Later calls do nothing.
func (n *Node) Join() {
	if !n.HasSession() {
		n.beginSession()
	}
}

// SetHint sets the hint that this node publishes in its session (see highlander.Member.Hint). It also calls
// Join, so that there is a session to publish the hint in. A node that is ineligible to run a child from the
// start never calls Acquire, and would otherwise have no session.
func (n *Node) SetHint(hint string) {
	n.own.setHint(hint)
	n.Join()
}

// beginSession begins a new session for this node. The first renewal creates the session's record.
func (n *Node) beginSession() {
	if n.HasSession() {
		// The old session's leases are over, so this node may expire that session without waiting for its
		// TTL.
		n.sessions.markDefunct(n.own.current)
	}
	n.own.begin(n.sessions.get(n.own.nextKey(), n.now), n.clock)
	n.validity.restart(n.now)
	n.spreading.noteNewSession(n.own.since)
	n.agenda.markAll(n.ids)
	n.ready.PeersChanged = true
}

// replaceOwnSession begins a new session if the current session was marked as ended or was not renewed in
// time.
func (n *Node) replaceOwnSession() {
	if !n.closing && (n.own.current.Ended || n.now >= n.ownSessionEnd()) {
		n.beginSession()
	}
}

// ownSessionEnd returns when this node abandons its session, unless a renewal is confirmed first. That is
// when its leases end, plus the length of the rest that the session announces, if any.
//
// The length of the rest comes from the stored record, so it is zero while that record is missing. This is
// intended: another node may have ended and deleted the session, and a late renewal must not recreate it.
func (n *Node) ownSessionEnd() Instant { return n.validity.end().Add(restOf(n.own.current)) }

func (n *Node) writeOwnSession() Instant {
	if n.closing {
		return n.endOwnSession()
	}
	return min(n.renew(), n.ownSessionEnd())
}

// renew queues a renewal of this node's session if a renewal is due. It returns when to check again.
func (n *Node) renew() Instant {
	self := n.own.current
	if self.isBeingWritten(n.now) {
		return self.retryAt
	}
	if at := n.renewalDueAt(); n.now < at {
		return at
	}

	value := n.own.nextRenewal(n.clock, &n.watch, n.pace.announcedInterval())
	if n.pause.isRollCallActive(&n.sessions, n.now) {
		value.Answer = n.rollCallAnswer()
	}

	// A resting node does not announce its roll call. Each announcement makes the whole crowd answer, and a
	// resting node can afford to wait until its pause times out.
	if !n.IsResting() {
		value.RollCall = n.pause.announcedRollCall(n.clock)
	}
	value.announceRest(n.restingCrowd().rest())
	n.own.noteSent(value)
	n.validity.noteSent(value.Beat, n.now)
	return n.writeSession(self, value)
}

// renewalDueAt returns when to send the next renewal.
func (n *Node) renewalDueAt() Instant {
	// Publish a new hint at once. With a long TTL, status would otherwise show the old hint for minutes.
	if n.own.hasUnsentHint() {
		return n.now
	}
	if n.own.current.announcesRest() {
		return n.restEndsAt()
	}

	interval := n.pace.renewInterval(n.renewsAsHolder())

	// If this holder's last renewal announced an interval, keep to that interval even if the server has
	// become slow. Status relies on it to judge whether the node is silent.
	if n.own.current.holdsAny() && n.own.current.Interval > 0 {
		interval = min(interval, n.config.RenewInterval)
	}
	if n.pause.isRollCallActive(&n.sessions, n.now) {
		interval = min(interval, n.pace.slowedDown(n.pause.answerInterval(n.own.current, n.validity.renewedAt, n.clock)))
	}
	return n.validity.renewedAt.Add(interval)
}

// renewsAsHolder reports whether this node should renew at a holder's shorter interval: it holds a lease, or
// an id's record names it as the holder.
func (n *Node) renewsAsHolder() bool { return n.IsHolding() || n.own.current.holdsAny() }

// rollCallAnswer returns this node's answer to a roll call, for sessionValue.Answer (rule Roll call). The
// answer is the highest token that this node knows, because the server may have lost that token. It returns
// zero, which means no answer yet, until this node has restored the records of its leases and all lost
// checkpoints.
func (n *Node) rollCallAnswer() uint64 {
	top := max(firstToken, n.tokenFloor)
	for _, id := range n.ids {
		if c := id.lease; c != nil && !id.namesHolder(n.own.current) && n.now < n.claims.leaseEnd(c) {
			return 0
		}
		if slices.ContainsFunc(id.checkpoints[:], (*checkpoint).isLost) {
			return 0
		}
		top = max(top, id.topToken)
	}
	return top
}

// HandleWriteError tells the node that a write has failed. A node that holds leases then retries an
// unconfirmed renewal early, because the leases are running out.
func (n *Node) HandleWriteError() {
	n.recovery.noteFailure(n.now)
	if n.IsHolding() {
		n.own.retryBy(n.now.Add(QuickRetry(n.config.TTL)))
	}
}

// endOwnSession marks the session of a closing node as ended. Otherwise the node would remain the heir of its
// ids for a TTL.
//
// The record is written even if the server has lost it, because other nodes may remember the session and wait
// for it in a roll call. The write is skipped if the session is not stored and no renewal was ever confirmed.
func (n *Node) endOwnSession() Instant {
	isUnknown := n.own.current.revision == "" && n.recovery.confirmedAt == 0
	if n.own.current.Ended || isUnknown {
		n.ready.Closed = true
		return Never
	}
	ended := n.own.nextRenewal(n.clock, &n.watch, n.pace.announcedInterval())
	ended.Ended = true
	ended.Closed = true
	ended.RideOut = 0
	if n.pause.isRollCallActive(&n.sessions, n.now) {
		ended.Answer = n.rollCallAnswer()
	}
	return n.writeSession(n.own.current, ended)
}

// rideOut extends this node's leases during an outage (rule Ride out). It returns when to check again.
func (n *Node) rideOut() Instant {
	if !n.validity.mayExtend(n.IsHolding()) {
		return Never
	}
	if n.validity.isExtended() && n.own.current.Ended {
		n.abortRideOut()
		return Never
	}
	return n.validity.extend(n.claims.firstStopAt(n.validity.end()), n.now)
}

// abortRideOut tells all children to stop. It is called when a node that rides out an outage learns that
// another node has expired its session.
func (n *Node) abortRideOut() {
	for _, id := range n.ids {
		if c := id.lease; c != nil && !c.stopping {
			n.ready.Lost = append(n.ready.Lost, n.claims.concede(c, &n.validity, n.now))
			n.agenda.mark(id)
		}
	}
}

// HandleDeathProof tells this node whether the server has proved that a process is dead. The driver gets the
// process from [Node.Neighbour], and calls HandleDeathProof when store.DeathProver.AwaitDeath returns.
func (n *Node) HandleDeathProof(process string, proved bool) {
	n.sessions.noteProof(process, proved, n.timeOfDay())
}

// HandleNodeDeath tells this node that another node on the same host is proved to be dead. This node then
// marks the dead node's sessions as ended.
//
// All nodes on the host have the same proof, so they take turns to avoid conflicting writes. The argument
// ahead is the number of nodes whose turn comes before this node's turn. This node does not wait for its turn
// if it is the heir of an id that the dead node holds.
func (n *Node) HandleNodeDeath(node string, ahead int, death Death) {
	n.deaths.add(node, death, n.sessions.census.peers)
	n.sessions.noteDeath(node, death, ahead, n.own.current, n.now)
}

// answerForDead answers a roll call on behalf of dead nodes whose sessions the server has lost, by storing
// those sessions as ended (rule Roll call). It returns when to check again.
func (n *Node) answerForDead() Instant {
	next := Never
	for _, answer := range n.deaths.answers(&n.sessions, n.clock) {
		n.sessions.markDefunct(answer.session)
		next = min(next, n.writeSession(answer.session, answer.ended))
	}
	return next
}

// reapSessions expires, deletes or recreates the records of all sessions except this node's current session,
// as the [reaper] decides. It returns when to check again.
func (n *Node) reapSessions() Instant {
	r := reaper{clock: n.clock, sessions: &n.sessions, self: n.own.current, restingCrowd: n.restingCrowd(), pausedUntil: n.pause.until}
	r.steadySince, r.isSteady = n.recovery.steadySince(n.now)

	next := Never
	for _, s := range n.sessions.relevant() {
		if s == n.own.current {
			continue
		}
		at := r.dueAt(s)
		if at <= n.now {
			at = n.writeSession(s, r.nextValue(s))
		}
		next = min(next, at)
	}

	left := maxSweepWrites
	for _, s := range n.sessions.takeSweep(n.own.current) {
		if left > 0 && r.dueAt(s) <= n.now {
			n.writeSession(s, r.nextValue(s))
			left--
		}
	}
	return next
}

func (n *Node) forgetDeletedSessions() {
	if n.sessions.forgetDeleted(n.own.current, n.now) {
		n.agenda.markScheduled()
	}
}
