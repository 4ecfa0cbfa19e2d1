package leasing

import (
	"highlander"
	"highlander/internal/placement"
)

// holding decides, at one moment, what this node writes to take, keep and release an id. Every new
// token comes from here. It changes nothing.
type holding struct {
	clock
	self       *session
	tokenFloor uint64
}

// firstToken is in the record of an id that was never held.
const firstToken = 1

// taken returns the value with which this node takes a free id. If the last lease was not released,
// its end is added to the history.
func (h holding) taken(id *idState, l liveness) idValue {
	value := h.heldFor(id.waiting[0])
	switch {
	case id.showsEndedLease(): // an earlier session of this node held it
		value.addEnd(id.ended)
	case id.holder != nil && !id.Forgotten:
		value.History = value.History.with(id.inferredEnd(l))
	}
	return value
}

// keep keeps the record of a running lease up to date.
func (h holding) keep(id *idState) plan {
	c := id.lease
	if isNewerFormat(id.unreadable) {
		return waitUntil(Never)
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
		value = value.trimmedToFit() // a value that Encode shortens would never equal the stored value
	}

	switch {
	case value != id.idValue:
		return writeAt(at, value)
	case isOnProbation:
		return waitUntil(c.probationEnd)
	}
	return waitUntil(Never)
}

// markIdle tells status that this node runs no child, although the record names it until a pause is over.
func (h holding) markIdle(id *idState, at Instant) plan {
	if id.isIdle() {
		return waitUntil(Never)
	}

	value := id.idValue
	value.Idle = idleValue{Token: id.Token}
	if id.showsEndedLease() {
		value.Idle.End = id.ended.end
	}
	return writeAt(at, value)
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
