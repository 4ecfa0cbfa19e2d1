package coordinator

import (
	"cmp"
	"slices"

	"highlander"
)

// entry is an id on the coordinator's list. At most one of its claims has a token, except from the
// meeting of two groups until the coordinator has resolved their conflict.
type entry struct {
	id      string
	claims  []*claim
	movesTo string // the node that gets the id next because of a move, even if others have waited longer

	changed  bool // it is in list.changed
	deferred bool // it is in list.deferred
	watched  bool // the rebalancer scans it, and owns this field
}

// claim is a Claim on the coordinator's list, with the peer that made it.
type claim struct {
	Claim
	peer  *peer
	renew bool // it needs a new token, because another coordinator may have granted the id with a higher token

	// For placement. The times are cluster times.
	inherited    int64 // placement.Candidate.Inherited
	probationEnd int64 // zero if the lease is not on probation
	pins         int   // how often the holder has pinned it
}

// holder returns the claim that has the lease, or nil. e may be nil.
func (e *entry) holder() *claim {
	if e == nil {
		return nil
	}
	if i := slices.IndexFunc(e.claims, (*claim).isLease); i >= 0 {
		return e.claims[i]
	}
	return nil
}

// hasUnsettledHolder reports whether a holder has yet to send its claims again. It is slow, and
// may have released its lease meanwhile.
func (e *entry) hasUnsettledHolder() bool {
	return slices.ContainsFunc(e.claims, func(c *claim) bool { return c.isLease() && !c.peer.follower.claimsKnown })
}

// rankHolders returns the holder that keeps the id, or nil, and the holders that lose it. The holder
// from the larger group wins, and then the holder with the older lease.
func (e *entry) rankHolders(groupSizes map[string]int) (winner *claim, losers []*claim) {
	beats := func(a, b *claim) bool {
		return cmp.Or(groupSizes[b.peer.group]-groupSizes[a.peer.group], cmp.Compare(a.Won, b.Won), compareAge(a, b)) < 0
	}
	for _, c := range e.claims {
		switch {
		case !c.isLease():
		case winner == nil:
			winner = c
		case beats(c, winner):
			winner, losers = c, append(losers, winner)
		default:
			losers = append(losers, c)
		}
	}
	return winner, losers
}

// standbys returns the replicas, other than the holder's node, that wait for the id.
func (e *entry) standbys(holder *claim) (standbys []*peer) {
	for _, c := range e.claims {
		if c.peer != holder.peer && c.peer.isReplica() {
			standbys = append(standbys, c.peer)
		}
	}
	return standbys
}

// appendHolder appends the lease of the id, if there is one. e may be nil.
func (e *entry) appendHolder(holders []Holder, clk clock) []Holder {
	holder := e.holder()
	if holder == nil {
		return holders
	}
	h := Holder{Claim: holder.Claim, Node: holder.peer.Name}
	if next := e.next(clk); next != nil {
		h.Next = next.peer.Name
	}
	return append(holders, h)
}

// planMove makes a peer the next holder.
func (e *entry) planMove(to *peer) { e.movesTo = to.Name }

// cancelMove undoes planMove, unless a later move has named another peer.
func (e *entry) cancelMove(to *peer) {
	if e.movesTo == to.Name {
		e.movesTo = ""
	}
}

func (c *claim) isLease() bool { return c.Token != 0 }

// is reports whether c is the lease that a node won at a time. c may be nil.
func (c *claim) is(node string, won int64) bool {
	return c != nil && c.peer.Name == node && c.Won == won
}

func (c *claim) isFinished() bool { return c.Condition.Reason == highlander.ReasonFinished }

// update runs a change of the claim that may affect its load, and keeps peer.load correct.
func (c *claim) update(change func()) {
	c.peer.load.Remove(c.load())
	change()
	c.peer.load.Add(c.load())
}

func compareAge(a, b *claim) int {
	return cmp.Or(cmp.Compare(a.Since, b.Since), byAge(a.peer.Peer, b.peer.Peer), cmp.Compare(a.Number, b.Number))
}
