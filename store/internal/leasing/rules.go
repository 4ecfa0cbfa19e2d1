package leasing

import (
	"time"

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
	if len(id.waiting) > 0 {
		id.waiting[0].inheritDemotion(n.config.Name, n.startedAt, n.clock)
	}
	return min(n.updateLease(id), n.updateRecord(id), n.amendHistory(id), n.updateCheckpoints(id))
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
		return min(pausedUntil, n.showPause(id))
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

// showPause keeps status true during a long pause. Most pauses end before that is worth a write.
func (n *Node) showPause(id *idState) Instant {
	at := max(id.changedAt, n.watch.startedAt).Add(idleDelay)
	switch {
	case id.unreadable != nil:
		return Never
	case id.holder == n.own.current:
		return n.writeID(id, n.holding().showIdle(id, at))
	case !isGone(id.holder) && isGone(id.heir): // status would say that no node stands by
		return n.writeID(id, n.contender().becomeHeir(id, at))
	}
	return Never
}

// holding decides, at one moment, what this node writes to take, keep and release an id. Every new
// token comes from here. It changes nothing.
type holding struct {
	clock
	self       *session
	tokenFloor uint64
}

func (n *Node) holding() holding {
	return holding{clock: n.clock, self: n.own.current, tokenFloor: n.tokenFloor}
}

// showIdle tells status that this node runs no child, although the record names it until a pause is over.
func (h holding) showIdle(id *idState, at Instant) plan[idValue] {
	if id.isIdle() {
		return waitUntil[idValue](Never)
	}

	value := id.idValue
	value.Idle = idleValue{Token: id.Token}
	if id.showsEndedLease() {
		value.Idle.End = id.ended.end
	}
	return writeAt(at, value)
}

// showsEndedLease reports whether the record still shows a lease that has ended on this node.
func (id *idState) showsEndedLease() bool { return id.ended != nil && id.ended.token == id.Token }

// keep keeps the record of a running lease up to date.
func (h holding) keep(id *idState) plan[idValue] {
	c := id.lease
	if isNewerFormat(id.unreadable) {
		return waitUntil[idValue](Never)
	}

	// Doubt: somebody has deleted or damaged the record, or set it back.
	if !id.namesHolder(h.self) {
		return writeAt(h.now, h.heldFor(c))
	}

	// The record may describe another claim of this node, which was the heir.
	isOnProbation := h.now < c.probationEnd
	value := id.idValue
	value.Idle = idleValue{}
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, isOnProbation)
	if c.pinned && id.isMovingByPlacement() && value.HolderRank.IsSpread() {
		value.Busy = id.Token
	}

	// A new condition alone is not urgent.
	at := h.now
	if value == id.idValue {
		at = max(c.conditionAt, id.changedAt).Add(conditionDelay)
	}
	value.Finished = c.condition.Reason == highlander.ReasonFinished
	value.Failures = c.condition.Failures
	value.Forgotten = false
	if value.Failure = value.Failure.updated(c.condition); value.Failure != id.Failure {
		value = value.fitted() // a value that Encode shortens would never equal the stored value
	}

	switch {
	case value != id.idValue:
		return writeAt(at, value)
	case isOnProbation:
		return waitUntil[idValue](c.probationEnd)
	}
	return waitUntil[idValue](Never)
}

// create is the rule Missing. A missing record does not mean that the id is free: it is written
// first, which gives a holder the chance to object.
func (c contender) create(id *idState) plan[idValue] {
	return writeAt(c.turnFor(id, id.changedAt), idValue{Token: firstToken})
}

// take is the rule Take: the id has no holder, or its session has ended.
func (n *Node) take(id *idState, notBefore Instant) Instant {
	c := n.contender()
	at := c.takesAt(id, notBefore, n.recovery.reconnectedAt(id, notBefore, n.now))
	if n.now < at {
		return min(at, c.rankChangesAt(id))
	}
	return n.writeID(id, writeAt(at, n.holding().taken(id, n.liveness())))
}

// takesAt returns when this node takes a free id, unless a better candidate has done so.
// reconnectedAt is from recovery.reconnectedAt.
func (c contender) takesAt(id *idState, notBefore, reconnectedAt Instant) Instant {
	isSpread, followsOutage := id.waiting[0].Placement.Spread, reconnectedAt != 0
	at := c.turnFor(id, notBefore)

	// After an outage, the heir of a spread id waits for the last holder, so it needs no head start.
	if takesBack := isSpread && followsOutage && id.wasLastHeldBy(c.node); !takesBack {
		at = at.Add(c.headStart(id))
	}
	if isSpread && isGone(id.heir) {
		at = at.Add(id.turnByLoad(c.sessions, c.self))
	}
	if followsOutage && c.awaitsBetterNode(id) {
		at = max(at, reconnectedAt)
	}
	return at
}

// taken returns the value with which this node takes a free id. If the last lease was not released,
// its end is added to the history.
func (h holding) taken(id *idState, l liveness) idValue {
	value := h.heldFor(id.waiting[0])
	switch {
	case id.showsEndedLease(): // an earlier session of this node held it
		value.addEnd(id.ended)
	case id.holder != nil && !id.Forgotten:
		value.History = value.History.with(id.unreleasedEnd(l))
	}
	return value
}

// addEnd adds the end of a lease of this node.
func (v *idValue) addEnd(ended *endedLease) {
	v.History = v.History.with(ended.end)
	v.Failure = v.Failure.updated(ended.condition)
}

// becomeHeir is the rule Heir.
func (c contender) becomeHeir(id *idState, notBefore Instant) plan[idValue] {
	return plan[idValue]{value: c.asHeir(id), at: c.turnFor(id, notBefore), recheckAt: c.rankChangesAt(id)}
}

// asHeir returns the value of an id with this node as its heir.
func (c contender) asHeir(id *idState) idValue {
	value := id.idValue
	value.setHeir(c.self.key, id.waiting[0].Meta, c.rank(id))
	return value
}

// resign makes room for another heir when no claim waits here any more. If an operator has ordered a
// move, the holder is about to write the record, and this node will pass the id on.
func (c contender) resign(id *idState) plan[idValue] {
	if id.heir != c.self || id.isMovingByOrder() {
		return waitUntil[idValue](Never)
	}
	value := id.idValue
	value.setHeir("", "", placement.Rank{})
	return writeAt(c.now, value)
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

// mayBegin reports whether a child may start. It may not if it would soon be told to stop again, or
// while this node rides out an outage.
func (v *validity) mayBegin(stopWithin time.Duration, now Instant) bool {
	minRun := v.ttl / 8
	return !v.isExtended() && stopAt(v.end(), stopWithin) >= now.Add(minRun)
}

// release is the rule Release: the id goes to its heir. This node never uses its token again,
// though the record may still show it.
func (n *Node) release(id *idState) Instant {
	id.useToken(id.topToken)

	regains := len(id.waiting) > 0 && n.contender().regains(id)
	toHeir := n.sessions.isResponsive(id.heir, n.now) && !regains
	return n.writeID(id, writeAt(n.now, n.holding().released(id, toHeir)))
}

// released returns the value that hands an id to its heir, or else to the next claim of this node, or
// else to nobody.
func (h holding) released(id *idState, toHeir bool) idValue {
	value := h.vacated(id)
	switch {
	case toHeir:
		value.Holder = id.heir.key
		value.Meta = id.HeirMeta
		value.HolderRank = id.HeirRank
		value.HolderRank.Last, value.HolderRank.Failed = false, false
	case len(id.waiting) > 0:
		value = h.heldFor(id.waiting[0])
	}

	// A node that only passes the id on has had no lease, and adds nothing to the history.
	if id.showsEndedLease() {
		value.addEnd(id.ended)
		if value.Holder == "" {
			value.Failures = id.ended.condition.Failures
		}
	}
	return value
}

// vacated returns the value of an id with a new token, and neither holder nor heir.
func (h holding) vacated(id *idState) idValue {
	return idValue{Token: h.nextToken(id), History: id.History, Failure: id.Failure}
}

// heldFor returns the value of a claim's id with a new token, and this node as its holder.
func (h holding) heldFor(c *claim) idValue {
	value := h.vacated(c.id)
	value.Holder = h.self.key
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, false)
	return value
}

// nextToken returns a token above all others. The time of day keeps tokens growing when no node has
// seen the last token.
func (h holding) nextToken(id *idState) uint64 {
	top := max(id.topToken, h.tokenFloor, id.topWriter()) // a checkpoint may outlive the record of its id
	return max(top+1, uint64(max(0, h.timeOfDay().UnixMilli())))
}

// writeID carries out a plan for an id, and returns when to decide again.
func (n *Node) writeID(id *idState, p plan[idValue]) Instant {
	if p.at == Never {
		return p.recheckAt
	}
	id.fillIn(&p.value, n.clock)
	next, written := n.write(&id.stored, p.at, Record{id: p.value})
	if written {
		id.noteSent(&p.value)
	}
	return min(next, p.recheckAt)
}

// fillIn sets the fields of the id's next value that do not depend on the rule that writes it.
func (id *idState) fillIn(value *idValue, clock clock) {
	value.ID = id.name
	value.unknown = id.unknown
	if value.Token != id.Token || value.Holder != id.Holder {
		value.Since = clock.timeOfDay()
		if value.HolderRank.Spread && value.History.probation() > 0 {
			value.HolderRank.Spread, value.HolderRank.Probation = false, true
		}
	}
}

func (id *idState) noteSent(value *idValue) { id.askedToMove = value.Move == value.Token }

// turnFor returns when this node may write an id that other nodes may want to write, too.
func (c contender) turnFor(id *idState, notBefore Instant) Instant {
	from := max(notBefore, id.changedAt)
	if id.holder != nil {
		from = max(from, id.holder.changedAt)
	}
	return from.Add(c.sessions.turn(&id.stored, c.self, id.heir, id.Token))
}
