package leasing

// The methods in this file choose which rule applies to an id. The choice depends on the session, the pause
// and the claims together, and the order of the checks is what makes the protocol safe. That is why these
// methods, like updateLease, belong to Node and not to one of its parts.
//
// The rules are named as in docs/design/server-protocol.md. A result of type Instant is the time at which the
// id needs its next decision, unless an event arrives first.

// decideIDs calls decide for each id that has changed or whose deadline has passed. It returns the next
// deadline.
func (n *Node) decideIDs() Instant {
	n.agenda.markDue(n.now)
	if n.claims.firstStopAt(n.validity.end()) <= n.now {
		n.agenda.markAll(n.ids)
	}
	for _, id := range n.agenda.takeMarked() {
		n.agenda.schedule(id, n.decide(id))
	}

	n.claims.setSharedEnd(n.validity.end())
	return min(n.claims.firstStopAt(n.validity.end()), n.agenda.nextDeadline())
}

// decide applies all rules to an id, and returns the time of the id's next decision.
func (n *Node) decide(id *idState) Instant {
	n.confirmReleases(id)
	if len(id.waiting) > 0 {
		id.waiting[0].inheritDemotion(n.config.Name, n.startedAt, n.clock)
	}
	next := n.updateLease(id)

	// Call reportWait after updateLease. reportWait skips the id while this node still has a lease of it, and
	// updateLease may end that lease.
	n.reportWait(id)
	return min(next, n.updateRecord(id), n.amendHistory(id), n.updateCheckpoints(id))
}

// updateRecord applies the rule that fits an id's record and this node's claims: it keeps, creates, takes or
// releases the id, begins a lease, or competes to be the heir.
func (n *Node) updateRecord(id *idState) Instant {
	self := n.own.current
	if id.isBeingWritten(n.now) {
		return id.retryAt
	}
	if id.lease != nil && !id.lease.stopping {
		return n.writeID(id, n.holding().keep(id))
	}

	// Wait until this node's session is stored. Otherwise the id's record would name a session that other
	// nodes cannot find.
	if self.revision == "" {
		return Never
	}
	if id.revision == "" && len(id.waiting) > 0 {
		return n.writeID(id, n.contender().create(id))
	}

	// The child is still stopping. Wait, because the id may be released only after the child has returned
	// (rule Release).
	if id.lease != nil {
		return Never
	}
	if id.holder != self && len(id.waiting) == 0 {
		// A closing node does not need to resign as heir of each id, because ending its session has the same
		// effect in one write.
		if n.closing {
			return Never
		}
		return n.writeID(id, n.contender().resign(id))
	}

	pausedUntil := max(n.pause.until, id.pausedUntil)
	switch {
	case n.now < pausedUntil:
		// Wait, because the last holder may still restore the id's record (rules Pause and Doubt).
		return min(pausedUntil, n.recordPause(id))
	case id.unreadable != nil:
		return n.repair(id, pausedUntil)
	case id.holder == self:
		return n.beginOrRelease(id)
	case isGone(id.holder):
		return n.take(id, pausedUntil)
	default:
		return n.writeID(id, n.contender().compete(id, pausedUntil))
	}
}

// take implements rule Take for an id that has no holder, or whose holder's session has ended. When this
// node's turn has come, it writes this node into the record as the holder.
func (n *Node) take(id *idState, notBefore Instant) Instant {
	c := n.contender()
	at := c.takesAt(id, notBefore, n.recovery.reconnectDeadline(id, notBefore, n.now))
	if n.now < at {
		return min(at, c.rankChangesAt(id))
	}
	return n.writeID(id, writeAt(at, n.holding().taken(id, n.liveness())))
}

// beginOrRelease handles an id whose record names this node as the holder although no child of the id runs
// here. It begins a lease if a claim is waiting and the token is unused, and otherwise releases the id.
func (n *Node) beginOrRelease(id *idState) Instant {
	if n.recovery.defersRelease(id, n.validity.renewedAt) {
		n.agenda.awaitRenewal(id)
		return Never
	}
	if len(id.waiting) == 0 || id.Token <= id.usedToken {
		return n.release(id)
	}

	// A new lease needs a token above n.tokenFloor. If the record's token is too low, write a higher token
	// first. That happens if the previous holder handed the id over without knowing this node's tokenFloor,
	// or if the server has lost the write of a higher token.
	if id.Token <= n.tokenFloor {
		value := id.idValue
		value.Token = n.holding().nextToken(id)
		return n.writeID(id, writeAt(n.now, value))
	}
	return n.begin(id)
}

// begin implements rule Begin. It grants the lease to the first waiting claim, or waits for a renewal if the
// lease would end too soon: see validity.mayBegin.
func (n *Node) begin(id *idState) Instant {
	if !n.validity.mayBegin(id.waiting[0].StopWithin, n.now) {
		n.agenda.awaitRenewal(id)
		return Never
	}
	n.ready.Granted = append(n.ready.Granted, n.claims.grant(id, n.now))
	return n.decide(id)
}

// release implements rule Release. It normally hands the id to its heir. It skips the heir if the heir is
// unresponsive, or if this node lost the lease involuntarily and placement gives the id back to this node.
// This node never begins another lease with the old token, even if the record still shows that token.
func (n *Node) release(id *idState) Instant {
	id.useToken(id.topToken)

	regains := len(id.waiting) > 0 && n.contender().regains(id)
	toHeir := n.sessions.isResponsive(id.heir, n.now) && !regains
	return n.writeID(id, writeAt(n.now, n.holding().released(id, toHeir)))
}

// repair implements rule Unreadable. An id whose record cannot be parsed is not necessarily free, because a
// newer version of Highlander may have written the record for a live holder. So repair replaces the record
// only once every lease of the id must have ended.
func (n *Node) repair(id *idState, notBefore Instant) Instant {
	if isNewerFormat(id.unreadable) {
		return Never
	}

	// A holder that uses the same record format as this node either restores the record at once, or stops its
	// child within a TTL. So the record can be replaced after a TTL, with two exceptions. Keep waiting if the
	// damaged record still names another holder whose session has not ended, or if any live node uses a newer
	// format.
	if id.holder != n.own.current && !isGone(id.holder) {
		return Never
	}
	if n.sessions.hasNewerFormat(n.now) {
		// Poll, because no event occurs when the node with the newer format stops renewing.
		return n.now.Add(n.config.TTL)
	}

	notBefore = max(notBefore, id.changedAt.Add(n.sessions.longestTTL()))
	return n.writeID(id, writeAt(n.contender().turnFor(id, notBefore), n.holding().vacated(id)))
}

// recordPause updates the record of an id during a long pause, so that "highlander status" stays accurate. If
// this node is the holder, it notes in the record that no child is running. Otherwise it becomes the heir if
// there is none. recordPause first waits for idleDelay, because most pauses are too short to be worth a
// write.
func (n *Node) recordPause(id *idState) Instant {
	at := max(id.changedAt, n.watch.startedAt).Add(idleDelay)
	switch {
	case id.unreadable != nil:
		return Never
	case id.holder == n.own.current:
		return n.writeID(id, n.holding().markIdle(id, at))
	case !isGone(id.holder) && isGone(id.heir):
		// Become the heir, or "highlander status" would report that the id has no standby.
		return n.writeID(id, n.contender().becomeHeir(id, at))
	}
	return Never
}

// reportWait tells the driver why a waiting claim is blocked, so that the driver can log it. Either the id's
// record is unreadable, or the id is paused because its record was deleted or reverted (rule Doubt). Each
// such wait is reported once.
func (n *Node) reportWait(id *idState) {
	if !id.isWaiting() || id.waitReported {
		return
	}

	switch {
	case id.unreadable != nil:
		n.ready.Unreadable = append(n.ready.Unreadable, Unreadable{Key: id.key, Err: id.unreadable})
	case id.pausedUntil > max(n.now, n.pause.until) && isGone(id.holder):
		n.ready.Paused = append(n.ready.Paused, Pause{ID: id.name, Until: id.pausedUntil})
	default:
		return
	}
	id.noteWaitReported()
}

// amendHistory corrects the id's history after this node has lost a lease, since only this node knows when
// and why its child stopped. It waits until the record has been unchanged for conditionDelay, so that the
// write does not delay the next holder.
func (n *Node) amendHistory(id *idState) Instant {
	amended, isDue := id.amendedHistory()
	if !isDue {
		return Never
	}
	value := id.idValue
	value.History = amended
	next, _ := n.write(&id.stored, id.changedAt.Add(conditionDelay), Record{id: value})
	return next
}

// spread runs a round of spreading if a round is due, and queues the resulting writes. It returns when to
// check again.
func (n *Node) spread() Instant {
	if n.closing || n.own.current.revision == "" {
		return Never
	}
	if at := max(n.spreading.dueAt(), n.pause.until); n.now < at {
		return at
	}

	own := n.contender()
	bids, next := n.spreading.run(own, n.ids)
	for _, b := range bids {
		value := own.asHeir(b.id)
		if b.move {
			value.askForPlacementMove()
		}
		n.agenda.schedule(b.id, n.writeID(b.id, writeAt(n.now, value)))
	}
	return next
}

func (n *Node) holding() holding {
	return holding{clock: n.clock, self: n.own.current, tokenFloor: n.tokenFloor}
}

func (n *Node) contender() contender {
	return contender{now: n.now, node: n.config.Name, self: n.own.current, arrivedAt: n.own.beganAt, sessions: &n.sessions, restingCrowd: n.restingCrowd()}
}
