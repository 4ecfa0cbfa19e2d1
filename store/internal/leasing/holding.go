package leasing

import (
	"highlander"
	"highlander/internal/placement"
)

// holding computes the values that this node writes to take, keep and release an id. The token of every new
// lease comes from holding.nextToken. A holding is built for a single decision and does not change any state.
type holding struct {
	clock
	self       *session
	tokenFloor uint64
}

// firstToken is the token in a newly created record, before the id has had a holder.
const firstToken = 1

// taken returns the value that makes this node the holder of a free id. If the previous holder did not
// release the id, taken adds the end of that holder's lease to the history.
func (h holding) taken(id *idState, l liveness) idValue {
	value := h.heldFor(id.waiting[0])
	switch {
	case id.showsEndedLease():
		// The previous holder was an earlier session of this node, so this node knows how the lease ended.
		value.addEnd(id.ended)
	case id.holder != nil && !id.Forgotten:
		value.History = value.History.with(id.inferredEnd(l))
	}
	return value
}

// keep plans the write that brings an id's record up to date while this node's child is running.
func (h holding) keep(id *idState) plan {
	c := id.lease
	if isNewerFormat(id.unreadable) {
		return waitUntil(Never)
	}

	// If the record was deleted, damaged or reverted to an older value, restore it at once, with a new token
	// (rule Doubt).
	if !id.namesHolder(h.self) {
		return writeAt(h.now, h.heldFor(c))
	}

	isOnProbation := h.now < c.probationEnd
	value := id.idValue
	value.Idle = idleValue{}

	// Meta and HolderRank in the record may be out of date. If this node received the id as the heir, they
	// are the values that it wrote when it became the heir, possibly for an earlier claim.
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, isOnProbation)
	if c.pinned && id.isMovingByPlacement() && value.HolderRank.IsSpread() {
		value.Busy = id.Token
	}

	// If only the child's condition has changed, delay the write, because a release often follows such a
	// change. A node has only one unconfirmed write per record, so writing now would hold up that release.
	at := h.now
	if value == id.idValue {
		at = max(c.conditionAt, id.changedAt).Add(conditionDelay)
	}
	value.Finished = c.condition.Reason == highlander.ReasonFinished
	value.Failures = c.condition.Failures
	value.Forgotten = false
	if value.Failure = value.Failure.updated(c.condition); value.Failure != id.Failure {
		// Trim the value as Encode will. Otherwise it would never equal the stored value, and this node would
		// rewrite the record forever.
		value = value.trimmedToFit()
	}

	switch {
	case value != id.idValue:
		return writeAt(at, value)
	case isOnProbation:
		return waitUntil(c.probationEnd)
	}
	return waitUntil(Never)
}

// markIdle plans to note in the id's record that this node is the holder but is not running a child. That
// happens during a pause, when this node can neither begin a lease nor release the id. Without the note,
// "highlander status" would show a running child.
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

// released returns the value that releases an id. The new holder is the heir if toHeir is true, or else this
// node if it wants the id again. In all other cases the id is left without a holder.
func (h holding) released(id *idState, toHeir, wants bool) idValue {
	value := h.vacated(id)
	switch {
	case toHeir:
		value.Holder = id.heir.key
		value.Meta = id.HeirMeta
		value.HolderRank = id.HeirRank
		value.HolderRank.Last, value.HolderRank.Failed = false, false
	case wants:
		value = h.heldFor(id.waiting[0])
	}

	// Add a history entry only if a lease began with the record's token. For example, no lease begins if this
	// node receives the id after it has stopped waiting.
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

// heldFor returns the value that makes this node the holder of c's id, with a new token.
func (h holding) heldFor(c *claim) idValue {
	value := h.vacated(c.id)
	value.Holder = h.self.key
	value.Meta = c.Meta
	value.HolderRank = placement.HolderRank(c.Placement, false)
	return value
}

// nextToken returns a token that is higher than every token this node knows for the id. The token is also at
// least the current Unix time in milliseconds, so that tokens keep growing even if the record was lost and no
// node remembers the last token.
func (h holding) nextToken(id *idState) uint64 {
	// Include the tokens in the id's checkpoints, which may have survived a loss of the id's record.
	top := max(id.topToken, h.tokenFloor, id.topWriter())
	return max(top+1, uint64(max(0, h.timeOfDay().UnixMilli())))
}
