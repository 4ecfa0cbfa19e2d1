package leasing

import "slices"

// Join begins a session if there is none.
func (n *Node) Join() {
	if !n.HasSession() {
		n.beginSession()
	}
}

// SetHint replaces the hint that the renewals carry. It calls Join, as a node that is ineligible from
// its start does not call Acquire.
func (n *Node) SetHint(hint string) {
	n.own.setHint(hint)
	n.Join()
}

// beginSession begins a new session. The first renewal writes its record.
func (n *Node) beginSession() {
	if n.HasSession() {
		n.sessions.markDefunct(n.own.current) // all its leases have run out, so nobody has to wait for its TTL
	}
	n.own.begin(n.sessions.get(n.own.nextKey(), n.now), n.clock)
	n.validity.restart(n.now)
	n.spreading.noteNewSession(n.own.since)
	n.agenda.markAll(n.ids)
	n.ready.PeersChanged = true
}

// replaceOwnSession begins a new session if the last one has ended or run out.
func (n *Node) replaceOwnSession() {
	if !n.closing && (n.own.current.Ended || n.now >= n.ownSessionEnd()) {
		n.beginSession()
	}
}

// ownSessionEnd returns when this node gives its session up. A rest extends the session, but no lease.
// Only a stored rest counts: a missing session may have been ended, and must not come back.
func (n *Node) ownSessionEnd() Instant { return n.validity.end().Add(restOf(n.own.current)) }

func (n *Node) writeOwnSession() Instant {
	if n.closing {
		return n.endOwnSession()
	}
	return min(n.renew(), n.ownSessionEnd())
}

// renew sends a renewal if one is due, and returns when to look again.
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
	if !n.IsResting() { // each call makes the whole crowd answer, and a resting node can wait out its pause
		value.RollCall = n.pause.announcedRollCall(n.clock)
	}
	value.announceRest(n.restingCrowd().rest())
	n.own.noteSent(value)
	n.validity.noteSent(value.Beat, n.now)
	return n.writeSession(self, value)
}

// renewalDueAt returns when to send the next renewal.
func (n *Node) renewalDueAt() Instant {
	if n.own.hasUnsentHint() { // with a long TTL, status would be out of date for minutes
		return n.now
	}
	if n.own.current.announcesRest() {
		return n.restEndsAt()
	}

	interval := n.pace.renewInterval(n.renewsAsHolder())
	if n.own.current.holdsAny() && n.own.current.Interval > 0 { // status relies on what the last renewal has stated
		interval = min(interval, n.config.RenewInterval)
	}
	if n.pause.isRollCallActive(&n.sessions, n.now) {
		interval = min(interval, n.pace.slowedDown(n.pause.answerInterval(n.own.current, n.validity.renewedAt, n.clock)))
	}
	return n.validity.renewedAt.Add(interval)
}

// renewsAsHolder reports whether a child runs here, or a record names this node as its holder.
func (n *Node) renewsAsHolder() bool { return n.IsHolding() || n.own.current.holdsAny() }

// rollCallAnswer returns the answer of this node to a roll call: the highest token that it knows, as the
// server may have lost that too. It is zero while a lease or a checkpoint has yet to be restored.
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

// HandleWriteError reports that a write has failed. While leases are running out, the node
// retries its renewal soon.
func (n *Node) HandleWriteError() {
	n.recovery.noteFailure(n.now)
	if n.IsHolding() {
		n.own.retryBy(n.now.Add(QuickRetry(n.config.TTL)))
	}
}

// endOwnSession ends the session of a closing node, which would otherwise stay the heir of ids
// for a TTL. It does so even if the server lacks the session: others may know this node all the same,
// and wait for its answer to a roll call.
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

// rideOut extends the leases during an outage. It returns when to look again.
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

// abortRideOut stops all children, as another node has expired the session under which they run.
func (n *Node) abortRideOut() {
	for _, id := range n.ids {
		if c := id.lease; c != nil && !c.stopping {
			n.ready.Lost = append(n.ready.Lost, n.claims.concede(c, &n.validity, n.now))
			n.agenda.mark(id)
		}
	}
}

// HandleDeathProof reports the result of waiting for the death of a process.
func (n *Node) HandleDeathProof(process string, proved bool) {
	n.sessions.noteProof(process, proved, n.timeOfDay())
}

// HandleNodeDeath reports that the host of this node has proved the death of a peer. To avoid
// conflicts, this node lets so many other witnesses end its sessions first, unless it is an heir.
func (n *Node) HandleNodeDeath(node string, ahead int, death Death) {
	n.deaths.add(node, death, n.sessions.census.peers)
	n.sessions.noteDeath(node, death, ahead, n.own.current, n.now)
}

// answerForDead ends the sessions of dead nodes that a roll call awaits. It returns when to look again.
func (n *Node) answerForDead() Instant {
	next := Never
	for _, answer := range n.deaths.answers(&n.sessions, n.clock) {
		n.sessions.markDefunct(answer.session)
		next = min(next, n.writeSession(answer.session, answer.ended))
	}
	return next
}

// reapSessions applies the rules to the sessions other than this node's current session. It returns when to
// look again.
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
