package coordinator

import (
	"cmp"
	"slices"
)

// entry is an id on the coordinator's list.
type entry struct {
	id       string
	claims   []*claim
	changed  bool
	deferred bool   // it is in Node.deferred
	placed   bool   // the rebalancer looks at it
	movesTo  string // the node that gets the id next, even if others have waited longer; a move sets it
}

// claim is a Claim on the coordinator's list, with the peer that made it.
type claim struct {
	Claim
	peer  *peer
	renew bool // it needs a new token: another coordinator may have given the same id away with a higher one

	// For placement. The times are those of the cluster.
	inherited  int64 // placement.Candidate.Inherited
	countsFrom int64 // the end of its probation; zero if it is not on probation
	pins       int   // how often the holder has pinned it
}

func (e *entry) holder() *claim {
	if i := slices.IndexFunc(e.claims, func(c *claim) bool { return c.Token != 0 }); i >= 0 {
		return e.claims[i]
	}
	return nil
}

func isUnsettledHolder(c *claim) bool { return c.Token != 0 && !c.peer.follower.claimsKnown }

func compareAge(a, b *claim) int {
	return cmp.Or(cmp.Compare(a.Since, b.Since), byAge(a.peer.Peer, b.peer.Peer), cmp.Compare(a.Number, b.Number))
}
