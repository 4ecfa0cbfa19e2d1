package coordinator

import (
	"cmp"
	"slices"

	"highlander"
)

// entry stores all claims for one id on the coordinator's list. Normally at most one of them is a lease. When
// the sides of a netsplit meet, there can be several leases until the coordinator resolves the conflict.
type entry struct {
	id     string
	claims []*claim

	// movesTo is the name of the node to which a move is planned, or empty. That node gets the id next, even
	// if placement prefers another node.
	movesTo string

	changed  bool // the entry is in list.changed
	deferred bool // the entry is in list.deferred
	watched  bool // the rebalancer scans the entry; only the rebalancer writes this field
}

// claim is a Claim on the coordinator's list, together with the peer that made it.
type claim struct {
	Claim
	peer *peer

	// needsNewToken is true if the lease must get a new token, because another coordinator may have granted
	// the id with a higher token.
	needsNewToken bool

	// inherited is the cluster time until which this waiting claim is last in line because of earlier nodes on
	// its host. A claim inherits this penalty if the id's child has failed on one of those nodes, or if two of
	// them have died while they held the id.
	inherited int64

	// A lease starts on probation if the id's child has recently failed. Placement balances such leases
	// separately from healthy leases (see setProbation). probationEnd is the cluster time at which the probation
	// ends, or zero if the lease is not on probation.
	probationEnd int64

	// pins counts how many times the holder has pinned the lease. Placement must not move a pinned lease, so the
	// rebalancer cancels a move if the count has grown since it requested the move.
	pins int
}

// holder returns the claim that holds the id, or nil if the id is free. e may be nil.
func (e *entry) holder() *claim {
	if e == nil {
		return nil
	}
	if i := slices.IndexFunc(e.claims, (*claim).isLease); i >= 0 {
		return e.claims[i]
	}
	return nil
}

// awaitsHolderClaims reports whether the coordinator is still waiting for a holder of the id to resend its
// claims. Until those claims arrive, the coordinator cannot know whether the holder has released the lease, and
// postpones all decisions about the id. This matters for a slow holder, because the coordinator goes on deciding
// about other ids without its claims (rule Skip slow).
func (e *entry) awaitsHolderClaims() bool {
	return slices.ContainsFunc(e.claims, func(c *claim) bool { return c.isLease() && !c.peer.follower.claimsKnown })
}

// rankHolders resolves a conflict between the holders of the id. It returns the holder that keeps the id, or
// nil if the id is free, and the holders that lose it. The holder from the group with more hosts wins. If the
// groups are equally large, the older lease wins, unless neither holder is in a group (rule Conflict).
func (e *entry) rankHolders(groupSizes map[string]int) (winner *claim, losers []*claim) {
	beats := func(a, b *claim) bool {
		sizeA, sizeB := groupSizes[a.peer.group], groupSizes[b.peer.group]
		byStart := cmp.Compare(a.Won, b.Won)
		if sizeA == 0 && sizeB == 0 {
			// Both holders have stalled, and the newer lease has replaced the older one. If the older lease won, its
			// child could restart while the other child is still stopping.
			byStart = -byStart
		}
		return cmp.Or(sizeB-sizeA, byStart, compareAge(a, b)) < 0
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

// standbys returns the followers that wait for the id and can accept records now. It leaves out the holder's
// node.
func (e *entry) standbys(holder *claim) (standbys []*peer) {
	for _, c := range e.claims {
		if c.peer != holder.peer && c.peer.isReplica() {
			standbys = append(standbys, c.peer)
		}
	}
	return standbys
}

// appendHolder appends the id's lease to holders, unless the id is free. e may be nil.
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

// planMove makes the given peer the first in line for the id.
func (e *entry) planMove(to *peer) { e.movesTo = to.Name }

// cancelMove undoes planMove, unless a later move has named another peer.
func (e *entry) cancelMove(to *peer) {
	if e.movesTo == to.Name {
		e.movesTo = ""
	}
}

func (c *claim) isLease() bool { return c.Token != 0 }

// is reports whether c is the lease that the named node got at the cluster time won. c may be nil.
func (c *claim) is(node string, won int64) bool {
	return c != nil && c.peer.Name == node && c.Won == won
}

func (c *claim) isFinished() bool { return c.Condition.Reason == highlander.ReasonFinished }

// update calls the function change, which modifies the claim. It keeps peer.load, the sum of the loads of the
// peer's claims, up to date.
func (c *claim) update(change func()) {
	c.peer.load.Remove(c.load())
	change()
	c.peer.load.Add(c.load())
}

func compareAge(a, b *claim) int {
	return cmp.Or(cmp.Compare(a.Since, b.Since), byAge(a.peer.Peer, b.peer.Peer), cmp.Compare(a.Number, b.Number))
}
