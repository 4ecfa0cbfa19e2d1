package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// This file applies the policy of package placement to an entry of the list.

// next returns the waiting claim that is first in line for the id, or nil.
func (e *entry) next(clk clock) *claim { return e.best(clk, func(*claim) bool { return true }) }

// nextIfFree is like entry.next, but returns nil if the id has a holder.
func (e *entry) nextIfFree(clk clock) *claim {
	if e.holder() != nil {
		return nil
	}
	return e.next(clk)
}

// nextElsewhere is like entry.next, but skips claims made by the holder's node. If toNode is not empty, it
// considers only the node with that name.
func (e *entry) nextElsewhere(holder *claim, toNode string, clk clock) *claim {
	return e.best(clk, func(c *claim) bool {
		return c.peer != holder.peer && (toNode == "" || nodename.Is(c.peer.Name, toNode))
	})
}

// best returns the waiting claim that is first in line, or nil. It skips the claims of slow and late peers,
// and the claims for which the function eligible returns false.
func (e *entry) best(clk clock, eligible func(*claim) bool) (best *claim) {
	for _, c := range e.claims {
		if c.isLease() || c.peer.contact.slow || c.peer.contact.late || !eligible(c) {
			continue
		}
		if best == nil || e.isBefore(c, best, clk) {
			best = c
		}
	}
	return best
}

// isBefore reports whether claim a is ahead of claim b in the line for the id.
func (e *entry) isBefore(a, b *claim, clk clock) bool {
	if moves := a.peer.Name == e.movesTo; moves != (b.peer.Name == e.movesTo) {
		return moves
	}
	order := placement.Compare(a.rank(clk), b.rank(clk), a.peer.expectedLoad().Total, b.peer.expectedLoad().Total)
	return order < 0 || order == 0 && compareAge(a, b) < 0
}

// applyHistory adjusts the placement of the id's claims according to how the id's earlier leases ended. If the
// child has recently failed, the current lease is put on probation (see setProbation).
//
// A restarted node inherits the failures of the earlier processes on its host. Its claim is last in line for a
// while if the child failed in such a process, or if two such processes died while they held the id.
func (e *entry) applyHistory(h *history, clk clock) {
	if !slices.ContainsFunc(e.claims, func(c *claim) bool { return c.Placement != highlander.Placement{} }) {
		return
	}

	ends := h.ends(e.id, e.holder())
	for _, c := range e.claims {
		if c.isLease() {
			c.setProbation(c.Won+int64(placement.Probation(ends)), clk)
		} else if until := placement.InheritedDemotion(c.Placement, c.peer.Name, time.Unix(0, c.peer.Born), ends); !until.IsZero() {
			c.inherited = max(c.inherited, until.UnixNano())
		}
	}
}

// setProbation puts a lease on probation until the given cluster time, or ends its probation if that time has
// passed.
//
// Leases on probation are balanced separately from healthy leases. A child that fails everywhere goes from node
// to node, and adds to the load of each node in turn. If it counted as healthy, the rebalancer would move a
// healthy id each time to even out the load.
func (c *claim) setProbation(until int64, clk clock) {
	if until <= clk.cluster() {
		until = 0
	}
	c.update(func() { c.probationEnd = until })
}

// candidate converts a waiting claim to the type that package placement ranks.
func (c *claim) candidate(clk clock) placement.Candidate[time.Duration] {
	return placement.Candidate[time.Duration]{
		Placement:    c.Placement,
		WaitingSince: clk.toLocal(c.Since),
		SickUntil:    c.peer.dropouts.LastUntil(),
		ArrivedAt:    c.peer.arrivedAt,
		Inherited:    clk.toLocal(max(c.inherited, c.Since)),
	}
}

func (c *claim) rank(clk clock) placement.Rank { return c.candidate(clk).Rank(clk.now) }

func (c *claim) holderRank() placement.Rank {
	return placement.HolderRank(c.Placement, c.probationEnd != 0)
}

// mustYield reports whether the holder c should hand its id over because its node is sick. It returns false
// for a lease that began after the node's last dropout: either no better node was waiting, or an operator
// moved the id there.
func (c *claim) mustYield(clk clock) bool {
	return c.peer.isSick(clk.now) && clk.toLocal(c.Won) < c.peer.dropouts.LastUntil()-hooks.DemotionAfterFailure
}

// isMovable reports whether placement may ask the holder c to release its lease.
func (c *claim) isMovable() bool { return !c.isFinished() && !c.Pinned && c.peer.follower.claimsKnown }

// load returns how much the claim adds to its peer's load. Only a lease whose child has not finished counts.
func (c *claim) load() placement.Load {
	if c.Token == 0 || c.isFinished() {
		return placement.Load{}
	}
	return placement.LoadOf(c.holderRank())
}

// expectedLoad returns the load that the peer will carry once the moves in progress are done.
func (p *peer) expectedLoad() placement.Load {
	load := p.load
	load.Add(p.movingLoad)
	return load
}

func byLoad(p, q *peer) int { return cmp.Compare(p.expectedLoad().Total, q.expectedLoad().Total) }
