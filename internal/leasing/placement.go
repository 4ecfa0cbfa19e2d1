package leasing

import (
	"strings"
	"time"

	"highlander"
)

// Placement only chooses the heir and asks for moves, so it cannot cause two holders. Each
// candidate compares itself with the rank that the record shows for the heir.

const (
	// heirHeadStart is how long other nodes leave a free id to an heir that placement has chosen.
	heirHeadStart = time.Second

	// rankSettleTime is how long a record must be unchanged before its ranks justify a move. A node
	// of the first release drops them, and their owners put them back.
	rankSettleTime = time.Second

	// A node whose host has died within flapMemory waits twice as long for each time before it
	// asks for moves, up to maxFlaps times.
	flapMemory = time.Hour
	maxFlaps   = 6

	// rememberedFlaps is how many deaths of one host a history has room for, with a move between
	// each two. There may have been more, so that many in one history count as maxFlaps.
	rememberedFlaps = (highlander.MaxHistory + 1) / 2
)

// rank is what other nodes need to know of a claim's highlander.Placement.
type rank struct {
	Priority int64 `json:"priority,omitempty"`
	Last     bool  `json:"last,omitempty"` // the node has just given the id up
	Spread   bool  `json:"spread,omitempty"`
}

func (r rank) outranks(other rank) bool {
	if r.Last != other.Last {
		return other.Last
	}
	return r.Priority > other.Priority
}

func (r rank) ties(other rank) bool { return !r.outranks(other) && !other.outranks(r) }

func (n *Node) rankOf(c *claim) rank {
	r := c.holderRank()
	r.Last = n.now < c.goesLastUntil()
	return r
}

func (c *claim) holderRank() rank {
	return rank{Priority: c.Placement.Priority, Spread: c.Placement.Spread}
}

func (c *claim) goesLastUntil() Instant { return c.since.Add(c.Placement.GoLastFor) }

func (n *Node) rankChangesAt(c *claim) Instant {
	if n.now < c.goesLastUntil() {
		return c.goesLastUntil()
	}
	return Never
}

// isMoving reports whether the holder has been asked to release the id to its heir.
func (id *idState) isMoving() bool { return id.Move == id.Token }

// compete applies the rules for a node that waits while another one holds the id.
func (n *Node) compete(id *idState, notBefore Instant) Instant {
	c := id.waiting[0]
	switch {
	case isGone(id.heir):
		return n.becomeHeir(id, notBefore)
	case id.isMoving(): // the heir may have been chosen by an operator
		return Never
	case id.heir != n.self && n.rankOf(c).outranks(id.HeirRank):
		return n.becomeHeir(id, notBefore)
	case id.heir != n.self:
		return n.rankChangesAt(c)
	case id.HeirRank != n.rankOf(c):
		return n.becomeHeir(id, notBefore)
	}
	return min(n.rankChangesAt(c), n.preempt(id))
}

// preempt asks a holder with a lower priority to move, once the heir has waited long enough.
func (n *Node) preempt(id *idState) Instant {
	c := id.waiting[0]
	if c.Placement.PreemptAfter == 0 || c.Placement.Priority <= id.HolderRank.Priority || id.Finished {
		return Never
	}

	at := max(n.settledAt(c, c.Placement.PreemptAfter), id.changedAt.Add(rankSettleTime))
	value := id.idValue
	value.Move = id.Token
	return n.writeID(id, at, value)
}

// settledAt returns when a claim has waited for d in a live session, or longer if its host flaps.
func (n *Node) settledAt(c *claim, d time.Duration) Instant {
	const longest = 24 * 365 * time.Hour // keeps the shift from overflowing
	return max(c.goesLastUntil(), n.sessionBeganAt).Add(min(d, longest) << n.flaps())
}

// flaps returns how many sessions of this node's host count as having died shortly before its
// current one began.
func (n *Node) flaps() int {
	if n.flapCount >= 0 {
		return n.flapCount
	}

	host, _, _ := strings.Cut(n.config.Name, "#")
	deaths := map[highlander.LeaseEnd]bool{}
	parsed := map[history]bool{} // ids that have moved together have the same
	for _, id := range n.ids {
		if !strings.Contains(string(id.History), string(highlander.ReasonDied)) || parsed[id.History] {
			continue
		}
		parsed[id.History] = true
		count := 0
		for _, end := range id.History.ends() {
			if end.Reason == highlander.ReasonDied && strings.HasPrefix(end.Node, host+"#") && n.since.Sub(end.Time) < flapMemory {
				end.Time = end.Time.Truncate(n.config.TTL) // one death ends many leases
				deaths[end] = true
				count++
			}
		}
		if count >= rememberedFlaps {
			n.flapCount = maxFlaps
			return n.flapCount
		}
	}
	n.flapCount = min(len(deaths), maxFlaps)
	return n.flapCount
}

// headStart returns how long this node leaves a free id to better candidates, beyond its turn.
func (n *Node) headStart(id *idState) time.Duration {
	if id.heir == n.self {
		return 0
	}
	own := n.rankOf(id.waiting[0])
	if !isGone(id.heir) && (id.HeirRank.outranks(own) || own.Spread && own.ties(id.HeirRank)) {
		return heirHeadStart
	}
	if own.Last {
		return 2 * maxTurnWait
	}
	return 0
}
