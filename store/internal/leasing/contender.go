package leasing

import (
	"time"

	"highlander/internal/placement"
)

const (
	// heirHeadStart is how long a node leaves a free id to the heir, if the heir is the better candidate.
	heirHeadStart = time.Second

	// rankSettleTime is how long an id's record must be unchanged before the heir may preempt the holder. The
	// ranks in a record that has just changed may be missing: a node of release 0.1 drops them when it
	// rewrites the record, and the holder and heir need time to write them back.
	rankSettleTime = time.Second
)

// contender decides how this node competes for an id that it waits for: whether to become the heir, whether
// to ask the holder to move, and how long to leave a free id to other nodes. It acts for the id's first
// waiting claim, and compares that claim's rank with the heir's rank in the record. A contender is built for
// a single decision.
//
// A contender never writes a new holder to a record, so placement cannot cause two holders.
type contender struct {
	now          Instant
	node         string // Config.Name
	self         *session
	arrivedAt    Instant // when this node's current session began
	sessions     *sessionTable
	restingCrowd crowd // the zero value unless this node rests
}

// candidate describes the first waiting claim of an id in the form that package placement needs.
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

// turnFor returns when this node's turn comes to write an id's record. Nodes take turns because several of
// them may want to make the same write, and only one can succeed.
func (c contender) turnFor(id *idState, notBefore Instant) Instant {
	from, turn := max(notBefore, id.changedAt), c.sessions.turn(&id.stored, c.self, id.heir, id.Token)

	// A node that is not resting restarts its wait at each renewal of the holder. A resting node must not,
	// because its wait can be longer than the holder's renewal interval, so it might never write. It restarts
	// its wait only when the id's record changes, or when the session of the holder or heir ends.
	if c.restingCrowd.exists() {
		wait := c.restingCrowd.turn(id.hash ^ c.self.hash ^ id.Token)
		return max(from, endedAt(id.holder), endedAt(id.heir)).Add(turn + wait)
	}
	if id.holder != nil {
		from = max(from, id.holder.changedAt)
	}
	return from.Add(turn)
}

// create implements rule Missing. A missing record does not prove that the id is free, because the record of
// a running lease may have been deleted. So the node first creates the record without a holder, which gives a
// node that still holds the lease time to restore the record.
func (c contender) create(id *idState) plan {
	return writeAt(c.turnFor(id, id.changedAt), idValue{Token: firstToken})
}

// compete plans the next write for an id that another node holds. This node becomes the heir if there is none
// or if it outranks the heir (rule Heir). As the heir, it keeps its rank up to date and may preempt the
// holder.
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

// becomeHeir plans to write this node into an id's record as the heir, when its turn comes (rule Heir).
func (c contender) becomeHeir(id *idState, notBefore Instant) plan {
	return plan{value: c.asHeir(id), at: c.turnFor(id, notBefore), recheckAt: c.rankChangesAt(id)}
}

// asHeir returns the value of an id with this node as its heir.
func (c contender) asHeir(id *idState) idValue {
	value := id.idValue
	value.setHeir(c.self.key, id.waiting[0].Meta, c.rank(id))
	return value
}

// resign plans to remove this node as the heir of an id that it no longer waits for, so that another node can
// become the heir. During an operator's move this node stays the heir: the holder is about to hand it the id,
// and this node then releases the id.
func (c contender) resign(id *idState) plan {
	if id.heir != c.self || id.isMovingByOperator() {
		return waitUntil(Never)
	}
	value := id.idValue
	value.setHeir("", "", placement.Rank{})
	return writeAt(c.now, value)
}

// preempt plans to ask a holder with a lower priority to move, once this node has waited for
// Placement.PreemptAfter. It is called only on the heir.
func (c contender) preempt(id *idState) plan {
	p := waitUntil(c.rankChangesAt(id))
	if own := c.candidate(id); own.MayPreempt(id.HolderRank) && !id.Finished && !id.isMoving() {
		p.at = max(own.PreemptsAt(), id.changedAt.Add(rankSettleTime))
		p.value = id.idValue
		p.value.askForPlacementMove()
	}
	return p
}

// takesAt returns when this node may take a free id. Worse candidates wait longer, so that a better candidate
// takes the id first. reconnectDeadline is the result of recovery.reconnectDeadline, and is zero unless an
// outage has just ended.
func (c contender) takesAt(id *idState, notBefore, reconnectDeadline Instant) Instant {
	isSpread, followsOutage := id.waiting[0].Placement.Spread, reconnectDeadline != 0
	at := c.turnFor(id, notBefore)

	// After an outage, the last holder of a spread id takes the id back without giving the heir a head start.
	// The heir would not use the head start, because it leaves the id to the last holder: see
	// awaitsBetterNode.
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

// headStart returns how long this node waits, in addition to its turn, so that a better candidate can take a
// free id first.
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

// awaitsBetterNode reports whether this node should leave a free id to the id's last holder or heir after an
// outage. That is the case if the holder or heir is a better candidate than this node, because it may just be
// slower to reconnect.
func (c contender) awaitsBetterNode(id *idState) bool {
	mayReturn := func(s *session) bool { return s != nil && !s.Closed && s.Node != c.node }
	own := c.rank(id)
	betterHolder := mayReturn(id.holder) && id.HolderRank.Regains(own)
	switch {
	case id.wasLastHeldBy(c.node):
		// This node was the last holder. It may rank last because its child failed during the outage, but
		// ignore that here. The other nodes cannot know of the failure, so they are waiting for this node. If
		// this node also waited for them, all waits would time out, and the first node to reconnect would get
		// all ids.
		own.Last, own.Failed = false, false
	case id.holder == nil:
		betterHolder = own.Spread
	}
	return betterHolder || (mayReturn(id.heir) && id.HeirRank.Outranks(own))
}

// regains reports whether this node, after losing its lease of an id, should take the id again instead of
// handing it to the heir.
func (c contender) regains(id *idState) bool {
	return id.wasLost() && !id.isMoving() && c.rank(id).Regains(id.HeirRank)
}
