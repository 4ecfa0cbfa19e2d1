package leasing

import (
	"time"

	"highlander/internal/placement"
)

const (
	// heirHeadStart is how long other nodes leave a free id to an heir that placement has chosen.
	heirHeadStart = time.Second

	// rankSettleTime is how long a record must be unchanged before its ranks justify a move. A node
	// of the first release drops them, and their owners put them back.
	rankSettleTime = time.Second
)

// contender decides, at one moment, how this node competes for the ids that it waits for: whether to
// become the heir, to ask for a move, and how long to leave a free id to others. It speaks for the
// first waiting claim of an id, and compares its rank with the rank that the record shows for the heir.
//
// A contender never changes the holder in a record, so placement cannot cause two holders.
type contender struct {
	now          Instant
	node         string // Config.Name
	self         *session
	arrivedAt    Instant // when self began
	sessions     *sessionTable
	restingCrowd crowd // Node.restingCrowd
}

// candidate returns the first waiting claim of an id as the policy sees it.
func (c contender) candidate(id *idState) placement.Candidate[Instant] {
	next := id.waiting[0]
	return placement.Candidate[Instant]{Placement: next.Placement, WaitingSince: next.since, ArrivedAt: c.arrivedAt, Inherited: next.inherited}
}

func (c contender) rank(id *idState) placement.Rank { return c.candidate(id).Rank(c.now) }

func (c contender) rankChangesAt(id *idState) Instant {
	if c.rank(id).Last {
		return c.candidate(id).LastUntil()
	}
	return Never
}

// turnFor returns when this node may write an id that other nodes may want to write, too.
func (c contender) turnFor(id *idState, notBefore Instant) Instant {
	from, turn := max(notBefore, id.changedAt), c.sessions.turn(&id.stored, c.self, id.heir, id.Token)

	// A turn in a crowd must not begin anew with each renewal of the holder, which may come sooner.
	if c.restingCrowd.exists() {
		wait := c.restingCrowd.turn(id.hash ^ c.self.hash ^ id.Token)
		return max(from, endedAt(id.holder), endedAt(id.heir)).Add(turn + wait)
	}
	if id.holder != nil {
		from = max(from, id.holder.changedAt)
	}
	return from.Add(turn)
}

// create is the rule Missing. A missing record does not mean that the id is free: it is written
// first, which gives a holder the chance to object.
func (c contender) create(id *idState) plan {
	return writeAt(c.turnFor(id, id.changedAt), idValue{Token: firstToken})
}

// compete applies the rules for an id that another node holds.
func (c contender) compete(id *idState, notBefore Instant) plan {
	switch {
	case isGone(id.heir):
		return c.becomeHeir(id, notBefore)
	case id.isMovingByOperator():
		return waitUntil(Never)
	case id.heir != c.self && c.rank(id).Outranks(id.HeirRank):
		return c.becomeHeir(id, notBefore)
	case id.heir != c.self:
		return waitUntil(c.rankChangesAt(id))
	case id.HeirRank != c.rank(id):
		return c.becomeHeir(id, notBefore)
	}
	return c.preempt(id)
}

// becomeHeir is the rule Heir.
func (c contender) becomeHeir(id *idState, notBefore Instant) plan {
	return plan{value: c.asHeir(id), at: c.turnFor(id, notBefore), recheckAt: c.rankChangesAt(id)}
}

// asHeir returns the value of an id with this node as its heir.
func (c contender) asHeir(id *idState) idValue {
	value := id.idValue
	value.setHeir(c.self.key, id.waiting[0].Meta, c.rank(id))
	return value
}

// resign makes room for another heir when no claim waits here any more. If an operator has ordered a
// move, the holder is about to write the record, and this node will pass the id on.
func (c contender) resign(id *idState) plan {
	if id.heir != c.self || id.isMovingByOperator() {
		return waitUntil(Never)
	}
	value := id.idValue
	value.setHeir("", "", placement.Rank{})
	return writeAt(c.now, value)
}

// preempt asks a holder with a lower priority to move, once the heir has waited long enough.
func (c contender) preempt(id *idState) plan {
	p := waitUntil(c.rankChangesAt(id))
	if own := c.candidate(id); own.MayPreempt(id.HolderRank) && !id.Finished && !id.isMoving() {
		p.at = max(own.PreemptsAt(), id.changedAt.Add(rankSettleTime))
		p.value = id.idValue
		p.value.askForPlacementMove()
	}
	return p
}

// takesAt returns when this node takes a free id, unless a better candidate has done so.
// reconnectDeadline is from recovery.reconnectDeadline.
func (c contender) takesAt(id *idState, notBefore, reconnectDeadline Instant) Instant {
	isSpread, followsOutage := id.waiting[0].Placement.Spread, reconnectDeadline != 0
	at := c.turnFor(id, notBefore)

	// After an outage, the heir of a spread id waits for the last holder, so it needs no head start.
	if takesBack := isSpread && followsOutage && id.wasLastHeldBy(c.node); !takesBack {
		at = at.Add(c.headStart(id))
	}
	if isSpread && isGone(id.heir) {
		at = at.Add(id.turnByLoad(c.sessions, c.self))
	}
	if followsOutage && c.awaitsBetterNode(id) {
		at = max(at, reconnectDeadline)
	}
	return at
}

// headStart returns how long this node leaves a free id to better candidates, beyond its turn.
func (c contender) headStart(id *idState) time.Duration {
	if id.heir == c.self {
		return 0
	}
	own := c.rank(id)
	wasChosenByLoad := own.Spread && own == id.HeirRank
	if !isGone(id.heir) && (id.HeirRank.Outranks(own) || wasChosenByLoad) {
		return heirHeadStart
	}
	if own.Last {
		return 2*maxTurnWait + c.sessions.crowd.window()
	}
	return 0
}

// awaitsBetterNode reports whether, after an outage, this node leaves a free id to a better holder or
// heir, which may only be slower to reconnect.
func (c contender) awaitsBetterNode(id *idState) bool {
	mayReturn := func(s *session) bool { return s != nil && !s.Closed && s.Node != c.node }
	own := c.rank(id)
	betterHolder := mayReturn(id.holder) && id.HolderRank.Regains(own)
	switch {
	case id.wasLastHeldBy(c.node):
		// The other nodes cannot know that the child has failed during the outage, and wait for this
		// node. If it waited for them in turn, the first node to reconnect would get all ids.
		own.Last, own.Failed = false, false
	case id.holder == nil:
		betterHolder = own.Spread
	}
	return betterHolder || (mayReturn(id.heir) && id.HeirRank.Outranks(own))
}

// regains reports whether this node keeps an id whose lease it has lost.
func (c contender) regains(id *idState) bool {
	return id.wasLost() && !id.isMoving() && c.rank(id).Regains(id.HeirRank)
}
