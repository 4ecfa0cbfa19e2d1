package leasing

import (
	"cmp"
	"time"

	"highlander/internal/hooks"
)

// idState is this node's view of an id: the id's record, what the node remembers of earlier versions of that
// record, and the node's own claims for the id.
type idState struct {
	stored
	idValue
	name   string   // the id as users write it
	holder *session // the session that idValue.Holder names; nil if the id has no holder
	heir   *session // the session that idValue.Heir names; nil if the id has no heir

	topToken uint64 // the highest token seen; exceeds Token if the record was deleted or reverted

	// usedToken is the highest token that this node considers used. A new lease needs a higher token.
	// usedToken never exceeds topToken.
	usedToken uint64

	// tokenAfterForget is the token with which a forgotten id came back into use. The lease with that token
	// reports Lease.WasForgotten. The field is zero unless this node saw the record while the id was
	// forgotten.
	tokenAfterForget uint64

	isRetired bool // idValue.Forgotten, as of the last record that was stored; it outlasts a deletion

	pausedUntil  Instant // when the pause of rule Doubt ends; before that, this node does not take or release the id
	waitReported bool    // Node.reportWait has already told the driver why the id is blocked

	loadTurn      time.Duration // the result of turnByLoad, cached until the record changes
	loadTurnKnown bool
	askedToMove   bool // this node's last write of the record contained a move request

	// checkpoints holds the state of the id's checkpoints, indexed by hooks.Slot. An entry is nil until the
	// watch reports that checkpoint, or a child saves or loads it.
	checkpoints [hooks.NumSlots]*checkpoint

	idClaims
	agendaEntry
}

// doubt pauses the id until the given instant if its record was deleted or reverted, because the real holder
// may still be running its child (rule Doubt). next is the newly reported value of the record. It reveals
// such an edit if its holder or token has changed, but its token does not exceed id.topToken. Call doubt
// before idState.apply.
func (id *idState) doubt(next *idValue, lostWrites bool, until Instant) {
	isSameLease := next.Holder == id.Holder && next.Token == id.Token
	if isSameLease || next.Token > id.topToken {
		return
	}
	id.useToken(id.topToken)

	// Skip the pause in three cases. If the server has lost writes, a roll call already delays new leases, and
	// usually ends sooner than this pause would. If the new value recreates a deleted record (rule Missing),
	// the deletion has already paused the id. An expiring id has no holder, and is due for deletion (rule Purge).
	if isCreated := id.revision == "" && next.Token == firstToken; !lostWrites && !isCreated && !id.isExpiring() {
		id.pausedUntil = until
	}
}

// useToken marks all tokens up to the given token as used, so that this node does not begin a lease with any
// of them.
func (id *idState) useToken(token uint64) { id.usedToken = token }

// apply updates an id from its reported record. It also updates the sessions of the id's old and new holder
// and heir. synced is false while this node applies its first snapshot.
func (id *idState) apply(r Record, sessions *sessionTable, synced bool, now Instant) {
	// Let Node.reportWait report the id again after a change, unless the record stays unreadable. A newer
	// version of Highlander may rewrite the record often, and a report of each change would flood the log.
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

	if id.revision != "" {
		id.isRetired = id.Forgotten
	}
	id.topToken = max(id.topToken, id.Token)
	id.name = cmp.Or(id.ID, id.name)
	id.loadTurnKnown = false
}

// link sets the id's holder and heir, and registers the id with both sessions. Either session may be nil.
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

// unlink undoes the registration that link made with the id's holder and heir.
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

// isIdle reports whether the record says that the holder is waiting for a pause to end, and so is not running
// a child.
func (id *idState) isIdle() bool { return id.Idle.Token != 0 && id.Idle.Token == id.Token }

// isMoving reports whether the holder has been asked to release the id to its heir.
func (id *idState) isMoving() bool { return id.Move == id.Token }

// isMovingByOperator reports whether an operator has requested a move. Placement must not replace the heir
// during such a move.
func (id *idState) isMovingByOperator() bool { return id.isMoving() && id.Placed != id.Token }

// isMovingByPlacement reports whether placement has requested a move. Unlike an operator's move, such a move
// is postponed while the lease is pinned, and is withdrawn when the heir changes.
func (id *idState) isMovingByPlacement() bool { return id.isMoving() && id.Placed == id.Token }

// wasBusy reports whether the current holder has postponed a move because its lease was pinned. The holder
// records this only for spread ids.
func (id *idState) wasBusy() bool { return id.Busy == id.Token }

// showsEndedLease reports whether the record still shows a lease that has ended on this node.
func (id *idState) showsEndedLease() bool { return id.ended != nil && id.ended.token == id.Token }

// wasLost reports whether the record still shows a lease that this node has lost, as opposed to a lease that
// it ended voluntarily.
func (id *idState) wasLost() bool { return id.showsEndedLease() && isLoss(id.ended.end) }

// wasLastHeldBy reports whether this node was the last holder of a free id. ownNode must be this node's name.
func (id *idState) wasLastHeldBy(ownNode string) bool {
	if id.holder != nil {
		return id.holder.Node == ownNode
	}
	if ends := id.History.ends(); len(ends) > 0 {
		return ends[0].Node == ownNode
	}

	// The history is empty, for example because the record was lost. Rely on what this node remembers.
	return id.ended != nil
}

// checkpoint returns the id's checkpoint in a slot, and creates its state on first use.
func (id *idState) checkpoint(slot hooks.Slot, now Instant) *checkpoint {
	if id.checkpoints[slot] == nil {
		id.checkpoints[slot] = &checkpoint{stored: newStored(checkpointKey(id.key, slot), now)}
	}
	return id.checkpoints[slot]
}

// topWriter returns the highest token of the leases that saved the id's checkpoints, or zero if the id has no
// checkpoint.
func (id *idState) topWriter() (token uint64) {
	for _, c := range id.checkpoints {
		if c != nil {
			token = max(token, c.newest.Writer)
		}
	}
	return token
}

// turnByLoad returns an extra delay before this node takes a spread id that has neither holder nor heir. The
// delay lets nodes that hold fewer spread ids go first. The result is cached until the record changes.
//
// Nodes whose numbers of spread ids differ by up to 10 % count as equal, so only their usual turns order
// them. The order of turns differs for each id. A burst of new ids is therefore shared among those nodes,
// instead of all going to the node with the fewest ids.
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

// fillIn completes a value that is about to be written to the id's record. It sets the fields that do not
// depend on which rule produced the value.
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
