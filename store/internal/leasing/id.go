package leasing

import (
	"cmp"
	"time"

	"highlander/internal/hooks"
)

// idState is what a node knows of an id, with its own claims for it.
type idState struct {
	stored
	idValue
	name   string   // the id as users write it
	holder *session // the session that idValue.Holder names; nil for nobody
	heir   *session // the same for idValue.Heir

	topToken         uint64 // the highest token seen; above Token if the record was set back
	usedToken        uint64 // no lease of this node begins with a token up to this; never above topToken
	tokenAfterForget uint64 // the first token after the id was forgotten, if this node has seen that

	pausedUntil  Instant // Doubt: until then, this node neither takes nor releases the id
	waitReported bool    // the driver knows why the id is paused or unreadable

	loadTurn      time.Duration // caches turnByLoad for this revision
	loadTurnKnown bool
	askedToMove   bool // the last write of this node asks the holder to move

	checkpoints [hooks.NumSlots]*checkpoint // nil if there is none, and nobody here has asked for it

	idClaims
	agendaEntry
}

// doubt is the rule Doubt. If the next value shows another lease without a higher token, the last
// holder may still run its child, so the id is paused.
func (id *idState) doubt(next *idValue, lostWrites bool, until Instant) {
	isSameLease := next.Holder == id.Holder && next.Token == id.Token
	if isSameLease || next.Token > id.topToken {
		return
	}
	id.useToken(id.topToken)

	// After a loss of writes, the roll call finds the holder sooner. And if a missing record is created
	// again, its deletion has paused the id already.
	if isCreated := id.revision == "" && next.Token == firstToken; !lostWrites && !isCreated {
		id.pausedUntil = until
	}
}

// useToken keeps this node from beginning a lease with any token up to the given token.
func (id *idState) useToken(token uint64) { id.usedToken = token }

// apply updates an id from its record, and the sessions that the old and the new record name. synced
// is false for the first records that this node reads.
func (id *idState) apply(r Record, sessions *sessionTable, synced bool, now Instant) {
	// A newer release may rewrite its record often, which must not fill the log.
	staysUnreadable := id.unreadable != nil && r.unreadable != nil
	id.waitReported = id.waitReported && staysUnreadable
	if id.Forgotten {
		id.tokenAfterForget = r.id.Token
	}
	id.forgetEndedBefore(r.id.Token)

	holder, heir := sessions.getOrNil(r.id.Holder, now), sessions.getOrNil(r.id.Heir, now)
	if holder != nil && synced {
		holder.noteHolding(now)
	}
	holder.noteNamed(now)
	heir.noteNamed(now)
	lastHolder, lastHeir := id.holder, id.heir
	id.unlink()
	id.update(r, now)
	id.idValue = r.id
	id.link(holder, heir)
	sessions.updateUrgent(lastHolder, lastHeir, holder, heir)

	id.topToken = max(id.topToken, id.Token)
	id.name = cmp.Or(id.ID, id.name)
	id.loadTurnKnown = false
}

// link sets the holder and the heir, and adds the id to both sessions.
func (id *idState) link(holder, heir *session) {
	id.holder, id.heir = holder, heir
	if holder != nil {
		holder.addID(id)
		holder.countHeld(id.HolderRank, +1)
	}
	if heir != nil {
		heir.addID(id)
	}
}

// unlink removes the id from the sessions to which link has added it.
func (id *idState) unlink() {
	if id.holder != nil {
		id.holder.removeID(id)
		id.holder.countHeld(id.HolderRank, -1)
	}
	if id.heir != nil {
		id.heir.removeID(id)
	}
}

// namesHolder reports whether the record of an id is intact and names s as its holder.
func (id *idState) namesHolder(s *session) bool { return id.holder == s && id.unreadable == nil }

// isIdle reports whether the record says that its holder runs no child.
func (id *idState) isIdle() bool { return id.Idle.Token != 0 && id.Idle.Token == id.Token }

// isMoving reports whether the holder has been asked to release the id to its heir.
func (id *idState) isMoving() bool { return id.Move == id.Token }

// isMovingByOperator reports whether an operator has asked for a move, and so has chosen the heir.
func (id *idState) isMovingByOperator() bool { return id.isMoving() && id.Placed != id.Token }

// isMovingByPlacement reports whether placement has asked for a move. Such a request may have to wait
// for a pinned lease, and ends when the heir changes.
func (id *idState) isMovingByPlacement() bool { return id.isMoving() && id.Placed == id.Token }

// wasBusy reports whether the lease was pinned when spreading asked for the id.
func (id *idState) wasBusy() bool { return id.Busy == id.Token }

// showsEndedLease reports whether the record still shows a lease that has ended on this node.
func (id *idState) showsEndedLease() bool { return id.ended != nil && id.ended.token == id.Token }

// wasLost reports whether the record still shows a lease that this node could not renew in time.
func (id *idState) wasLost() bool { return id.showsEndedLease() && isLoss(id.ended.end) }

// wasLastHeldBy reports whether this node, given its name, was the last holder of a free id.
func (id *idState) wasLastHeldBy(ownNode string) bool {
	if id.holder != nil {
		return id.holder.Node == ownNode
	}
	if ends := id.History.ends(); len(ends) > 0 {
		return ends[0].Node == ownNode
	}
	return id.ended != nil // the server has lost the record
}

// checkpoint returns the checkpoint in a slot, and adds it if it is unknown.
func (id *idState) checkpoint(slot hooks.Slot, now Instant) *checkpoint {
	if id.checkpoints[slot] == nil {
		id.checkpoints[slot] = &checkpoint{stored: newStored(checkpointKey(id.key, slot), now)}
	}
	return id.checkpoints[slot]
}

// topWriter returns the highest token that has written a checkpoint of the id, or zero.
func (id *idState) topWriter() (token uint64) {
	for _, c := range id.checkpoints {
		if c != nil {
			token = max(token, c.newest.Writer)
		}
	}
	return token
}

// turnByLoad returns how long this node leaves a free spread id without an heir to nodes that hold
// clearly fewer ids. Among nodes with about the same count the usual turns decide, which spreads a
// burst of new ids at once. The counts are taken once, when the id has become free.
func (id *idState) turnByLoad(sessions *sessionTable, self *session) time.Duration {
	if id.loadTurnKnown {
		return id.loadTurn
	}
	var wait time.Duration
	for _, s := range sessions.byKey {
		if !s.Ended && s.spreadHeld*11 < self.spreadHeld*10 {
			wait += maxTurnWait
		}
	}
	id.loadTurn = min(wait, 4*maxTurnWait)
	id.loadTurnKnown = true
	return id.loadTurn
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

func (id *idState) noteWaitReported() { id.waitReported = true }
