package leasing

import (
	"cmp"
	"time"

	"highlander"
	"highlander/internal/placement"
)

// ClaimID identifies a call of Acquire on one node.
type ClaimID uint64

// Want is what a claim asks for.
type Want struct {
	Placement  highlander.Placement
	ID         string
	Meta       string
	StopWithin time.Duration
}

// claim waits for the lease of an id, and then holds it. The claimTable makes these transitions.
type claim struct {
	Want
	number    ClaimID
	id        *idState
	since     Instant
	inherited Instant // placement.Candidate.Inherited

	// Once it is granted.
	token        uint64    // never falls
	ownEnd       Instant   // zero while the lease is renewed with the session; see claimTable.setOwnEnd
	began        time.Time // idValue.Since
	probationEnd Instant
	pinned       bool   // placement has to wait
	movedToken   uint64 // the token for which the child was last asked to move
	condition    highlander.Condition
	conditionAt  Instant // when the condition last changed
	lastMessage  message
	saves        uint64 // the number of its last checkpoint

	// Once it is lost. A lost lease has an end of its own, and is never renewed again.
	stopping     bool // the child was told to stop
	lostAt       Instant
	disconnected bool // the cause was that the server did not confirm a renewal
	extended     bool // when it was lost or released, it lasted only because this node rode out an outage
}

// pin fails if the child has been asked to move.
func (c *claim) pin() bool {
	c.pinned = c.movedToken == 0
	return c.pinned
}

func (c *claim) unpin() { c.pinned = false }

// hasMoveDue reports whether the record asks for a move that the child has yet to hear of. A move by
// placement needs an heir, and waits while the lease is pinned.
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

// takeMessage returns the message in the record, if the child has not seen it yet.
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

// inheritDemotion has a waiting claim go last if the history shows failures of this host's earlier
// processes. The claim remembers the demotion, because later ends push those failures out of the history.
func (c *claim) inheritDemotion(node string, startedAt time.Time, clock clock) {
	if c.Placement == (highlander.Placement{}) || !c.id.History.mentionsHostOf(node) {
		return
	}

	until := placement.InheritedDemotion(c.Placement, node, startedAt, c.id.History.ends())
	if left := until.Sub(clock.timeOfDay()); left > 0 {
		c.inherited = max(c.inherited, clock.now.Add(left))
	}
}

// expiry returns the end of a lease, or Never while it is renewed with the session.
func (c *claim) expiry() Instant { return cmp.Or(c.ownEnd, Never) }

// endReason returns why the lease has ended, for the history.
func (c *claim) endReason() highlander.Reason {
	switch {
	case c.condition.Reason != "":
		return c.condition.Reason
	case c.disconnected:
		return highlander.ReasonDisconnected
	case c.stopping: // this node was frozen, or another node has taken it for dead
		return highlander.ReasonDied
	default:
		return highlander.ReasonStopped
	}
}
