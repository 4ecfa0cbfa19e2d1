package leasing

import (
	"cmp"
	"time"

	"highlander"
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
	number    ClaimID
	id        *idState
	since     Instant
	inherited Instant // when the claim stops ranking last for earlier failures: see inheritDemotion

	// These fields are set once the claim is granted.
	token        uint64    // the fencing token; never decreases
	ownEnd       Instant   // the lease's fixed end; zero while renewals of the session extend it
	began        time.Time // when the lease began, as stored; used to find its entry in the history
	probationEnd Instant
	pinned       bool   // placement must not move the lease until Unpin
	movedToken   uint64 // identifies the last move request delivered to the child (idValue.Move); 0 if none
	condition    highlander.Condition
	conditionAt  Instant // when the condition last changed
	lastMessage  message
	saves        uint64 // counts the lease's checkpoint saves: see checkpointValue.Number

	// These fields are set once the lease is lost. A lost lease gets a fixed ownEnd and is never renewed
	// again.
	stopping     bool // the child was told to stop
	lostAt       Instant
	disconnected bool // the lease was lost because the server did not confirm a renewal
	extended     bool // rule Ride out was extending the lease when it was lost or released
}

// pin keeps placement from moving the lease, and reports whether it succeeded. It fails if the child has
// already been asked to move.
func (c *claim) pin() bool {
	c.pinned = c.movedToken == 0
	return c.pinned
}

func (c *claim) unpin() { c.pinned = false }

// hasMoveDue reports whether the id's record contains a move request that should now be delivered to the
// child. An operator's request is always due. A request from placement is due only if the id has an heir and
// the lease is not pinned.
func (c *claim) hasMoveDue() bool {
	id := c.id
	if !id.isMoving() || id.Move == c.movedToken {
		return false
	}
	return id.isMovingByOperator() || (!c.pinned && !isGone(id.heir))
}

func (c *claim) noteMoveDelivered() { c.movedToken = c.id.Move }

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

// inheritDemotion makes a waiting claim rank last for a while if the id's history shows that the id's child
// failed in earlier processes on this host. The claim remembers when that period ends, because the history is
// short and newer entries push those failures out.
func (c *claim) inheritDemotion(node string, startedAt time.Time, clock clock) {
	if c.Placement == (highlander.Placement{}) || !c.id.History.mentionsHostOf(node) {
		return
	}

	until := placement.InheritedDemotion(c.Placement, node, startedAt, c.id.History.ends())
	if left := until.Sub(clock.timeOfDay()); left > 0 {
		c.inherited = max(c.inherited, clock.now.Add(left))
	}
}

// expiry returns the fixed end of the lease, or Never while renewals of the session extend the lease.
func (c *claim) expiry() Instant { return cmp.Or(c.ownEnd, Never) }

// endReason returns why the lease has ended, for the history.
func (c *claim) endReason() highlander.Reason {
	switch {
	case c.condition.Reason != "":
		return c.condition.Reason
	case c.disconnected:
		return highlander.ReasonDisconnected
	case c.stopping:
		// This node was frozen, or another node considered this node dead and took the id.
		return highlander.ReasonDied
	default:
		return highlander.ReasonStopped
	}
}
