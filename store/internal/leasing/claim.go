package leasing

import (
	"cmp"
	"time"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/placement"
)

// ClaimID identifies a call of Acquire on one node.
type ClaimID uint64

// Want contains the arguments of [Node.Acquire]: the id, the placement options, the metadata to publish with
// the lease, and how long the child needs to stop.
type Want struct {
	Placement  highlander.Placement
	ID         string
	Meta       string
	StopWithin time.Duration
}

// claim is the state of one call of Acquire. It waits for the lease of an id and then holds that lease. The
// claimTable changes the claim's state.
type claim struct {
	Want
	number ClaimID
	id     *idState
	since  Instant

	// inherited is the time until which placement prefers other nodes for the id, because earlier processes
	// on this host failed or died while they held it. inheritDemotion sets it.
	inherited Instant

	yieldsUntil Instant // see claimTable.yieldAll

	// These fields are set once the claim is granted.
	token        uint64    // the fencing token; never decreases
	ownEnd       Instant   // when the lease expires; zero while renewals of the session keep extending it
	began        time.Time // the start time in the id's record; used to find the lease's entry in the history
	probationEnd Instant
	pinned       bool   // placement must not move the lease until Unpin
	movedToken   uint64 // the token with which the child was last asked to move; 0 if none
	condition    highlander.Condition
	conditionAt  Instant // when the condition last changed
	lastMessage  message
	saves        uint64 // counts the lease's checkpoint saves, to give each a sequence number

	// These fields are set once the lease is lost. From then on, ownEnd is set and renewals do not extend the
	// lease.
	stopping     bool // the child was told to stop
	lostAt       Instant
	disconnected bool            // the lease was lost because the server did not confirm a renewal
	cause        servererr.Cause // why it did not, if known

	// extended is true if this node was riding out an outage when it lost or released the lease. Another node
	// may then have held the id at the same time.
	extended bool
}

// pin keeps placement from moving the lease, and reports whether it succeeded. It fails if the child has
// already been asked to move.
func (c *claim) pin() bool {
	c.pinned = c.movedToken == 0
	return c.pinned
}

func (c *claim) unpin() { c.pinned = false }

// hasMoveDue reports whether the child should now be asked to move. An operator's request in the id's record is
// always due. A request from placement, or the move from a sick node, is due only if the id has an heir and the
// lease is not pinned.
func (c *claim) hasMoveDue(now Instant) bool {
	id := c.id
	yields := now < c.yieldsUntil && !id.HeirRank.Last
	if (!id.isMoving() && !yields) || id.Token == c.movedToken {
		return false
	}
	return id.isMovingByOperator() || (!c.pinned && !isGone(id.heir))
}

func (c *claim) noteMoveDelivered() { c.movedToken = c.id.Token }

func (c *claim) nextSave() uint64 {
	c.saves++
	return c.saves
}

// takeMessage returns the message in the id's record, unless that message was already delivered to the child.
func (c *claim) takeMessage() (_ Message, isNew bool) {
	m := c.id.Message
	if m.Text == "" || m == c.lastMessage {
		return Message{}, false
	}
	c.lastMessage = m
	return Message{Claim: c.number, Text: m.Text}, true
}

func (c *claim) setCondition(condition highlander.Condition, now Instant) {
	c.condition, c.conditionAt = condition, now
}

// inheritDemotion gives this waiting claim a low rank for a while, if the id's history shows that earlier
// processes on this host failed, or died twice, while they held the id. It saves the end of the demotion in
// c.inherited, because newer entries may soon push those failures out of the short history.
func (c *claim) inheritDemotion(node string, startedAt time.Time, clock clock) {
	if c.Placement == (highlander.Placement{}) || !c.id.History.mentionsHostOf(node) {
		return
	}

	until := placement.InheritedDemotion(c.Placement, node, startedAt, c.id.History.ends())
	if left := until.Sub(clock.timeOfDay()); left > 0 {
		c.inherited = max(c.inherited, clock.now.Add(left))
	}
}

// expiry returns when the lease expires, or Never while renewals of the session keep extending it.
func (c *claim) expiry() Instant { return cmp.Or(c.ownEnd, Never) }

// endReason returns why the lease has ended, for the history.
func (c *claim) endReason() highlander.Reason {
	switch {
	case c.condition.Reason != "":
		return c.condition.Reason
	case c.disconnected:
		return highlander.ReasonDisconnected
	case c.stopping:
		// Either this process was suspended for too long, or another node considered it dead and took the id.
		return highlander.ReasonDied
	default:
		return highlander.ReasonStopped
	}
}
