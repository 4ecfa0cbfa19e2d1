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
// A contender never writes a holder into a record, so placement cannot cause two holders.
type contender struct {
	now       Instant
	node      string // Config.Name
	self      *session
	arrivedAt Instant // when self began
	sessions  *sessionTable
}

func (n *Node) contender() contender {
	return contender{now: n.now, node: n.config.Name, self: n.own.current, arrivedAt: n.own.beganAt, sessions: &n.sessions}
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

// isMoving reports whether the holder has been asked to release the id to its heir.
func (id *idState) isMoving() bool { return id.Move == id.Token }

// isMovingByOrder reports whether an operator has asked for a move, and so has chosen the heir.
func (id *idState) isMovingByOrder() bool { return id.isMoving() && id.Placed != id.Token }

// isMovingByPlacement reports whether placement has asked for a move. Such a request may have to wait
// for a pinned lease, and ends when the heir changes.
func (id *idState) isMovingByPlacement() bool { return id.isMoving() && id.Placed == id.Token }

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

// compete applies the rules for an id that another node holds.
func (c contender) compete(id *idState, notBefore Instant) plan[idValue] {
	switch {
	case isGone(id.heir):
		return c.becomeHeir(id, notBefore)
	case id.isMovingByOrder():
		return waitUntil[idValue](Never)
	case id.heir != c.self && c.rank(id).Outranks(id.HeirRank):
		return c.becomeHeir(id, notBefore)
	case id.heir != c.self:
		return waitUntil[idValue](c.rankChangesAt(id))
	case id.HeirRank != c.rank(id):
		return c.becomeHeir(id, notBefore)
	}
	return c.preempt(id)
}

// preempt asks a holder with a lower priority to move, once the heir has waited long enough.
func (c contender) preempt(id *idState) plan[idValue] {
	p := waitUntil[idValue](c.rankChangesAt(id))
	if own := c.candidate(id); own.MayPreempt(id.HolderRank) && !id.Finished && !id.isMoving() {
		p.at = max(own.PreemptsAt(), id.changedAt.Add(rankSettleTime))
		p.value = id.idValue
		p.value.askForPlacementMove()
	}
	return p
}

// flaps counts how often this node's host has died shortly before the current session began. Counting
// parses the histories of all ids, so it happens once in a session, when a move first depends on it.
type flaps struct {
	host  string
	ttl   time.Duration
	since time.Time // when the session began

	isCounted bool
	deaths    int
}

func (f *flaps) reset(since time.Time) { f.since, f.isCounted = since, false }

func (f *flaps) count(ids idTable) int {
	if f.isCounted {
		return f.deaths
	}

	var times []int64
	parsed := map[history]bool{} // ids that have moved together have the same history
	for _, id := range ids {
		if !strings.Contains(string(id.History), string(highlander.ReasonDied)) || parsed[id.History] {
			continue
		}
		parsed[id.History] = true
		successor := ""
		if id.holder != nil {
			successor = id.holder.Node
		}
		for _, end := range id.History.ends() {
			isDeathHere := end.Reason == highlander.ReasonDied && nodename.Host(end.Node) == f.host
			causedMove := end.Node != successor // a node may lose a lease and get it back
			isRecent := f.since.Sub(end.Time) < placement.FlapMemory
			if isDeathHere && causedMove && isRecent {
				times = append(times, end.Time.UnixNano())
			}
			successor = end.Node
		}
	}
	f.deaths, f.isCounted = placement.CountDeaths(times, MaxRenewInterval(f.ttl)), true
	return f.deaths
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
		return 2 * maxTurnWait
	}
	return 0
}
