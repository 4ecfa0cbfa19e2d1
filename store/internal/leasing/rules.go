package leasing

import (
	"highlander"
	"highlander/internal/placement"
)

// firstToken is in the record of an id that was never held.
const firstToken = 1

// The rules for an id. Their names are those of docs/design/server-protocol.md. Each function returns when the
// id has to be looked at again, if nothing changes before.

// decide applies all rules to an id.
func (n *Node) decide(id *idState) Instant {
	n.confirmReleases(id)
	n.reportWait(id)
	n.inheritDemotion(id)
	return min(n.updateLease(id), n.updateRecord(id), n.amendHistory(id), n.updateCheckpoints(id))
}

// updateRecord makes the record of an id agree with the claims of this node.
func (n *Node) updateRecord(id *idState) Instant {
	if id.isBeingWritten(n.now) {
		return id.retryAt
	}
	if id.lease != nil && !id.lease.stopping {
		return n.keep(id)
	}

	// Other nodes would not know the session that the record names.
	if n.own.current.revision == "" {
		return Never
	}
	if id.revision == "" && len(id.waiting) > 0 {
		return n.create(id)
	}

	// Release: not before the child has returned.
	if id.lease != nil {
		return Never
	}
	if id.holder != n.own.current && len(id.waiting) == 0 {
		return n.resignAsHeir(id)
	}

	// Pause and Doubt: the last holder may still restore its record.
	pausedUntil := max(n.pause.until, id.pausedUntil)
	if n.now < pausedUntil {
		return min(pausedUntil, n.showIdle(id), n.showStandby(id))
	}

	if id.unreadable != nil {
		return n.repair(id, pausedUntil)
	}
	if id.holder == n.own.current {
		return n.beginOrRelease(id)
	}
	if isGone(id.holder) {
		return n.take(id, pausedUntil)
	}
	return n.compete(id, pausedUntil)
}

// showIdle tells status that this node runs no child, although the record names it until a pause
// is over. Most pauses end before that is worth a write.
func (n *Node) showIdle(id *idState) Instant {
	if !id.namesHolder(n.own.current) || id.isIdle() {
		return Never
	}

	value := id.idValue
	value.Idle = idleValue{Token: id.Token}
	if id.ended != nil && id.ended.token == id.Token {
		value.Idle.End = id.ended.end
	}
	return n.writeID(id, max(id.changedAt, n.watch.startedAt).Add(idleDelay), value)
}

// showStandby tells status during a long pause that this node waits for an id that has no heir.
func (n *Node) showStandby(id *idState) Instant {
	if isGone(id.holder) || id.holder == n.own.current || !isGone(id.heir) || id.unreadable != nil {
		return Never
	}
	return n.becomeHeir(id, max(id.changedAt, n.watch.startedAt).Add(idleDelay))
}

// keep keeps the record of a lease that this node holds.
func (n *Node) keep(id *idState) Instant {
	c := id.lease
	if isNewerFormat(id.unreadable) {
		return Never
	}

	// Doubt: somebody has deleted or damaged the record, or set it back.
	if !id.namesHolder(n.own.current) {
		return n.writeID(id, n.now, n.heldBySelf(id, c))
	}

	// The record may describe another claim, which was the heir, or an earlier condition.
	value := id.idValue
	value.Idle = idleValue{}
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, n.now < c.probationEnd)
	if c.pinned && id.isMoving() && value.HolderRank.IsSpread() && !id.isMovingByOrder() {
		value.Busy = id.Token
	}
	at := n.now
	if value == id.idValue {
		at = max(c.conditionAt, id.changedAt).Add(conditionDelay)
	}
	value.Finished = c.condition.Reason == highlander.ReasonFinished
	value.Failures = c.condition.Failures
	value.Forgotten = false
	if value.Failure = value.Failure.updated(c.condition); value.Failure != id.Failure {
		value = value.fitted() // or it would never equal the stored one
	}
	switch {
	case value != id.idValue:
		return n.writeID(id, at, value)
	case n.now < c.probationEnd:
		return c.probationEnd
	}
	return Never
}

// create is the rule Missing. A missing record does not mean that the id is free: it is written
// first, which gives a holder the chance to object.
func (n *Node) create(id *idState) Instant {
	return n.writeID(id, n.turnFor(id, id.changedAt), idValue{Token: firstToken})
}

// take is the rule Take: the id has no holder, or its session has ended.
func (n *Node) take(id *idState, notBefore Instant) Instant {
	c := id.waiting[0]
	at := n.turnFor(id, notBefore)
	if !n.takesBack(id, notBefore) {
		at = at.Add(n.headStart(id))
	}
	if c.Placement.Spread && isGone(id.heir) {
		at = at.Add(n.loadTurn(id))
	}
	at = max(at, n.reconnectWait(id, notBefore))
	if n.now < at {
		return min(at, n.rankChangesAt(c))
	}

	value := n.heldBySelf(id, c)
	switch {
	case id.ended != nil && id.ended.token == id.Token: // an earlier session of this node held it
		value.History = value.History.with(id.ended.end)
		value.Failure = value.Failure.updated(id.ended.condition)
	case id.holder != nil && !id.Forgotten:
		value.History = value.History.with(id.unreleasedEnd(n.liveness()))
	}
	return n.writeID(id, at, value)
}

// becomeHeir is the rule Heir.
func (n *Node) becomeHeir(id *idState, notBefore Instant) Instant {
	return min(n.rankChangesAt(id.waiting[0]), n.writeID(id, n.turnFor(id, notBefore), n.withOwnHeir(id)))
}

func (n *Node) withOwnHeir(id *idState) idValue {
	value := id.idValue
	value.setHeir(n.own.current.key, id.waiting[0].Meta, n.rankOf(id.waiting[0]))
	return value
}

// resignAsHeir makes room for another heir when nobody here waits any more. If an operator has
// ordered a move, the holder is about to write the record, and this node will pass the id on.
func (n *Node) resignAsHeir(id *idState) Instant {
	if id.heir != n.own.current || id.isMovingByOrder() || n.closing {
		return Never
	}
	value := id.idValue
	value.setHeir("", "", placement.Rank{})
	return n.writeID(id, n.now, value)
}

// beginOrRelease decides about an id whose record names this node while no child runs here.
func (n *Node) beginOrRelease(id *idState) Instant {
	if n.defersRelease(id) {
		n.agenda.awaitRenewal(id)
		return Never
	}
	if len(id.waiting) == 0 || id.Token <= id.usedToken {
		return n.release(id)
	}

	// A node that knows no floor has passed the id on, or the server has lost a later token.
	if id.Token <= n.tokenFloor {
		value := id.idValue
		value.Token = n.nextToken(id)
		return n.writeID(id, n.now, value)
	}
	return n.begin(id)
}

// begin is the rule Begin. A child that would soon be told to stop again is not started, nor is
// any while this node rides out an outage.
func (n *Node) begin(id *idState) Instant {
	minRun := n.config.TTL / 8
	if n.validity.isExtended() || stopAt(n.validity.end(), id.waiting[0].StopWithin) < n.now.Add(minRun) {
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

	value := n.vacated(id)
	regains := len(id.waiting) > 0 && id.regains(n.rankOf(id.waiting[0]))
	switch {
	case n.sessions.isResponsive(id.heir, n.now) && !regains:
		value.Holder = id.heir.key
		value.Meta = id.HeirMeta
		value.HolderRank = id.HeirRank
		value.HolderRank.Last, value.HolderRank.Failed = false, false
	case len(id.waiting) > 0:
		value = n.heldBySelf(id, id.waiting[0])
	}

	// Without a lease of its own, this node only passes the id on.
	if id.ended != nil && id.ended.token == id.Token {
		value.History = value.History.with(id.ended.end)
		value.Failure = value.Failure.updated(id.ended.condition)
		if value.Holder == "" {
			value.Failures = id.ended.condition.Failures
		}
	}
	return n.writeID(id, n.now, value)
}

// vacated returns the value of an id with a new token, and neither holder nor heir.
func (n *Node) vacated(id *idState) idValue {
	return idValue{Token: n.nextToken(id), History: id.History, Failure: id.Failure}
}

// heldBySelf returns the value of an id with a new token, for a claim of this node.
func (n *Node) heldBySelf(id *idState, c *claim) idValue {
	value := n.vacated(id)
	value.Holder = n.own.current.key
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, false)
	return value
}

// nextToken returns a token above all others. The time of day keeps tokens growing when nobody
// has seen the last one.
func (n *Node) nextToken(id *idState) uint64 {
	top := max(id.topToken, n.tokenFloor, id.topWriter()) // a checkpoint may outlive the record of its id
	return max(top+1, uint64(max(0, n.timeOfDay().UnixMilli())))
}

func (n *Node) writeID(id *idState, at Instant, value idValue) Instant {
	if value.Token != id.Token || value.Holder != id.Holder {
		value.Since = n.timeOfDay()
		if value.HolderRank.Spread && value.History.probation() > 0 {
			value.HolderRank.Spread, value.HolderRank.Probation = false, true
		}
	}
	value.ID = id.name
	value.unknown = id.unknown
	next, written := n.write(&id.stored, at, Record{id: value})
	if written {
		id.askedToMove = value.Move == value.Token
	}
	return next
}

// turnFor returns when this node may write an id that other nodes may want to write, too.
func (n *Node) turnFor(id *idState, notBefore Instant) Instant {
	from := max(notBefore, id.changedAt)
	if id.holder != nil {
		from = max(from, id.holder.changedAt)
	}
	return from.Add(n.sessions.turn(&id.stored, n.own.current, id.heir, id.Token))
}
