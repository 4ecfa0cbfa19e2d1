package leasing

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// Placement only chooses the heir and asks for moves, so it cannot cause two holders. Each
// candidate compares itself with the rank that the record shows for the heir.

const (
	// heirHeadStart is how long other nodes leave a free id to an heir that placement has chosen.
	heirHeadStart = time.Second

	// rankSettleTime is how long a record must be unchanged before its ranks justify a move. A node
	// of the first release drops them, and their owners put them back.
	rankSettleTime = time.Second
)

// candidate returns a waiting claim as the policy sees it.
func (n *Node) candidate(c *claim) placement.Candidate[Instant] {
	return placement.Candidate[Instant]{Placement: c.Placement, WaitingSince: c.since, ArrivedAt: n.own.beganAt, Inherited: c.inherited}
}

func (n *Node) rankOf(c *claim) placement.Rank { return n.candidate(c).Rank(n.now) }

func (n *Node) rankChangesAt(c *claim) Instant {
	if n.rankOf(c).Last {
		return n.candidate(c).LastUntil()
	}
	return Never
}

// inheritDemotion has the next claim for an id go last if the history shows failures of earlier
// processes of this host. That lasts even if other failures push those out of the history.
func (n *Node) inheritDemotion(id *idState) {
	if len(id.waiting) == 0 {
		return
	}
	c := id.waiting[0]
	if c.Placement == (highlander.Placement{}) || !id.History.mentionsHostOf(n.config.Name) {
		return
	}

	until := placement.InheritedDemotion(c.Placement, n.config.Name, n.startedAt, id.History.ends())
	if left := until.Sub(n.timeOfDay()); left > 0 {
		c.goLastUntil(n.now.Add(left))
	}
}

// isMoving reports whether the holder has been asked to release the id to its heir.
func (id *idState) isMoving() bool { return id.Move == id.Token }

// isMovingByOrder reports whether an operator has asked for that, and so has chosen the heir. A
// request of placement may have to wait for a pinned lease, and ends when the heir changes.
func (id *idState) isMovingByOrder() bool { return id.isMoving() && id.Placed != id.Token }

// deliverMove passes a request to move on to the holder, once. It holds the request back while the
// next lease could not begin, as no child would run meanwhile.
func (n *Node) deliverMove(id *idState) Instant {
	c := id.lease
	switch pausedUntil := max(n.pause.until, id.pausedUntil); {
	case !c.hasMoveDue():
	case n.now < pausedUntil:
		return pausedUntil
	case !isGone(id.heir) && id.heir.RollCall.Until != 0: // the heir is paused by a loss that only it has noticed
	case n.validity.isServerAway(n.now):
		n.agenda.awaitRenewal(id)
	default:
		c.noteMoveDelivered()
		n.ready.Moved = append(n.ready.Moved, c.number)
	}
	return Never
}

// CheckMove returns an error if no node could take an id over now.
func (n *Node) CheckMove() error {
	if n.validity.isServerAway(n.now) {
		return errors.New("no node can take over: the server does not answer")
	}
	if pause := n.liveness().reportedPause(); pause.Cause != "" {
		left := max(time.Second, pause.Until.Sub(n.timeOfDay()).Round(time.Second))
		return fmt.Errorf("no node can take over: new leases are paused for up to %v, as %s", left, pause.Cause)
	}
	return nil
}

// Pin implements hooks.Pinner for a granted claim.
func (n *Node) Pin(number ClaimID) bool {
	c := n.claims.byNumber[number]
	if c == nil || c.id.lease != c {
		return true // there is nothing left to move
	}
	if c.id.namesHolder(n.own.current) {
		n.deliverMove(c.id) // a request that has waited for the last run comes before the next one
	}
	return c.pin()
}

// Unpin implements hooks.Pinner for a granted claim.
func (n *Node) Unpin(number ClaimID) {
	if c := n.claims.byNumber[number]; c != nil {
		c.unpin()
		n.agenda.mark(c.id)
	}
}

// compete applies the rules for a node that waits while another one holds the id.
func (n *Node) compete(id *idState, notBefore Instant) Instant {
	c := id.waiting[0]
	switch {
	case isGone(id.heir):
		return n.becomeHeir(id, notBefore)
	case id.isMovingByOrder():
		return Never
	case id.heir != n.own.current && n.rankOf(c).Outranks(id.HeirRank):
		return n.becomeHeir(id, notBefore)
	case id.heir != n.own.current:
		return n.rankChangesAt(c)
	case id.HeirRank != n.rankOf(c):
		return n.becomeHeir(id, notBefore)
	}
	return min(n.rankChangesAt(c), n.preempt(id))
}

// preempt asks a holder with a lower priority to move, once the heir has waited long enough.
func (n *Node) preempt(id *idState) Instant {
	c := n.candidate(id.waiting[0])
	if !c.MayPreempt(id.HolderRank) || id.Finished || id.isMoving() {
		return Never
	}

	at := max(c.PreemptsAt(), id.changedAt.Add(rankSettleTime))
	value := id.idValue
	value.askForPlacementMove()
	return n.writeID(id, at, value)
}

// flaps returns how often this node's host counts as having died shortly before its current session
// began. A lease that its node has lost and got back has caused no move, and does not count.
func (n *Node) flaps() int {
	if n.flapCount >= 0 {
		return n.flapCount
	}

	host := nodename.Host(n.config.Name)
	var deaths []int64
	parsed := map[history]bool{} // ids that have moved together have the same
	for _, id := range n.ids {
		if !strings.Contains(string(id.History), string(highlander.ReasonDied)) || parsed[id.History] {
			continue
		}
		parsed[id.History] = true
		successor := ""
		if id.holder != nil {
			successor = id.holder.Node
		}
		for _, end := range id.History.ends() {
			isRecent := n.own.since.Sub(end.Time) < placement.FlapMemory
			if end.Reason == highlander.ReasonDied && end.Node != successor && nodename.Host(end.Node) == host && isRecent {
				deaths = append(deaths, end.Time.UnixNano())
			}
			successor = end.Node
		}
	}
	n.flapCount = placement.CountDeaths(deaths, MaxRenewInterval(n.config.TTL))
	return n.flapCount
}

// headStart returns how long this node leaves a free id to better candidates, beyond its turn.
func (n *Node) headStart(id *idState) time.Duration {
	if id.heir == n.own.current {
		return 0
	}
	own := n.rankOf(id.waiting[0])
	if !isGone(id.heir) && (id.HeirRank.Outranks(own) || own.Spread && own == id.HeirRank) {
		return heirHeadStart
	}
	if own.Last {
		return 2 * maxTurnWait
	}
	return 0
}
