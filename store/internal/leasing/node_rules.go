package leasing

// These methods choose the rule that applies to an id. The choice depends on the session, the pause
// and the claims at once, and its order is what makes the protocol safe, so it belongs to Node and to
// no single part. The same holds for updateLease.
//
// The rules are named as in docs/design/server-protocol.md. An Instant that a method returns is when
// the id has to be looked at again, if nothing changes before.

// decideIDs decides about the ids that have changed or fallen due, and returns the next deadline.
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

// decide applies all rules to an id.
func (n *Node) decide(id *idState) Instant {
	n.confirmReleases(id)
	if len(id.waiting) > 0 {
		id.waiting[0].inheritDemotion(n.config.Name, n.startedAt, n.clock)
	}
	next := n.updateLease(id)
	n.reportWait(id) // a claim only begins to wait when this node's last lease has ended
	return min(next, n.updateRecord(id), n.amendHistory(id), n.updateCheckpoints(id))
}

// updateRecord makes the record of an id agree with the claims of this node.
func (n *Node) updateRecord(id *idState) Instant {
	self := n.own.current
	if id.isBeingWritten(n.now) {
		return id.retryAt
	}
	if id.lease != nil && !id.lease.stopping {
		return n.writeID(id, n.holding().keep(id))
	}

	// Other nodes would not know the session that the record names.
	if self.revision == "" {
		return Never
	}
	if id.revision == "" && len(id.waiting) > 0 {
		return n.writeID(id, n.contender().create(id))
	}

	// Release: not before the child has returned.
	if id.lease != nil {
		return Never
	}
	if id.holder != self && len(id.waiting) == 0 {
		if n.closing { // the end of the session resigns from all ids in one write
			return Never
		}
		return n.writeID(id, n.contender().resign(id))
	}

	pausedUntil := max(n.pause.until, id.pausedUntil)
	switch {
	case n.now < pausedUntil: // Pause and Doubt: the last holder may still restore its record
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

// take is the rule Take: the id has no holder, or its session has ended.
func (n *Node) take(id *idState, notBefore Instant) Instant {
	c := n.contender()
	at := c.takesAt(id, notBefore, n.recovery.reconnectDeadline(id, notBefore, n.now))
	if n.now < at {
		return min(at, c.rankChangesAt(id))
	}
	return n.writeID(id, writeAt(at, n.holding().taken(id, n.liveness())))
}

// beginOrRelease decides about an id whose record names this node while no child runs here.
func (n *Node) beginOrRelease(id *idState) Instant {
	if n.recovery.defersRelease(id, n.validity.renewedAt) {
		n.agenda.awaitRenewal(id)
		return Never
	}
	if len(id.waiting) == 0 || id.Token <= id.usedToken {
		return n.release(id)
	}

	// The token is too low: a node that knows no floor has passed the id on, or the server has lost a
	// later token.
	if id.Token <= n.tokenFloor {
		value := id.idValue
		value.Token = n.holding().nextToken(id)
		return n.writeID(id, writeAt(n.now, value))
	}
	return n.begin(id)
}

// begin is the rule Begin.
func (n *Node) begin(id *idState) Instant {
	if !n.validity.mayBegin(id.waiting[0].StopWithin, n.now) {
		n.agenda.awaitRenewal(id)
		return Never
	}
	n.ready.Granted = append(n.ready.Granted, n.claims.grant(id, n.now))
	return n.decide(id)
}

// release is the rule Release: the id goes to its heir. This node never uses its token again,
// though the record may still show it.
func (n *Node) release(id *idState) Instant {
	id.useToken(id.topToken)

	regains := len(id.waiting) > 0 && n.contender().regains(id)
	toHeir := n.sessions.isResponsive(id.heir, n.now) && !regains
	return n.writeID(id, writeAt(n.now, n.holding().released(id, toHeir)))
}

// repair is the rule Unreadable. A record that cannot be parsed never means that the id is free: a
// later release may have written it, for a holder that is alive. So the record is replaced only when
// nobody can hold a lease by it.
func (n *Node) repair(id *idState, notBefore Instant) Instant {
	if isNewerFormat(id.unreadable) {
		return Never
	}

	// A holder of this format restores its record at once, and stops its child within a TTL if
	// it cannot. Only a node that is named, or that has a newer format, may go on beyond that.
	if id.holder != n.own.current && !isGone(id.holder) {
		return Never
	}
	if n.sessions.hasNewerFormat(n.now) {
		return n.now.Add(n.config.TTL) // no event reports that such a node has gone silent
	}

	notBefore = max(notBefore, id.changedAt.Add(n.sessions.longestTTL()))
	return n.writeID(id, writeAt(n.contender().turnFor(id, notBefore), n.holding().vacated(id)))
}

// recordPause keeps status true during a long pause. Most pauses end before that is worth a write.
func (n *Node) recordPause(id *idState) Instant {
	at := max(id.changedAt, n.watch.startedAt).Add(idleDelay)
	switch {
	case id.unreadable != nil:
		return Never
	case id.holder == n.own.current:
		return n.writeID(id, n.holding().markIdle(id, at))
	case !isGone(id.holder) && isGone(id.heir): // status would say that no node stands by
		return n.writeID(id, n.contender().becomeHeir(id, at))
	}
	return Never
}

// reportWait tells the driver, once, why an id that is wanted here has to wait.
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

// amendHistory stores this node's account of a lease that it has lost. It waits for a quiet moment,
// so as not to hold up the next holder.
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

// spread runs a round if one is due, and returns when the next round may be due.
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
