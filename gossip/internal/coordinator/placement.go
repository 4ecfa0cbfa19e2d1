package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// This file applies the policy of package placement to the coordinator's list.

// next returns the claim that gets the id next, or nil. It skips the claims of peer except and of
// slow peers. If to is not empty, it considers only the claims of the node of that name.
func (n *Node) next(e *entry, to string, except *peer) *claim {
	return n.best(e, func(c *claim) bool { return c.peer != except && (to == "" || nodename.Is(c.peer.Name, to)) })
}

// best returns the first of the eligible claims that wait, or nil.
func (n *Node) best(e *entry, eligible func(*claim) bool) (best *claim) {
	for _, c := range e.claims {
		if c.Token == 0 && !c.peer.contact.slow && eligible(c) && (best == nil || n.isBefore(e, c, best)) {
			best = c
		}
	}
	return best
}

// isBefore reports whether claim a gets the id before b.
func (n *Node) isBefore(e *entry, a, b *claim) bool {
	if moves := a.peer.Name == e.movesTo; moves != (b.peer.Name == e.movesTo) {
		return moves
	}
	order := placement.Compare(n.rankOf(a), n.rankOf(b), a.peer.expectedLoad().Total, b.peer.expectedLoad().Total)
	return order < 0 || order == 0 && compareAge(a, b) < 0
}

// candidate returns a waiting claim as the policy sees it.
func (n *Node) candidate(c *claim) placement.Candidate[time.Duration] {
	return placement.Candidate[time.Duration]{
		Placement:    c.Placement,
		WaitingSince: n.clock.toLocal(c.Since),
		ArrivedAt:    c.peer.arrivedAt,
		Inherited:    n.clock.toLocal(max(c.inherited, c.Since)),
	}
}

func (n *Node) rankOf(c *claim) placement.Rank { return n.candidate(c).Rank(n.clock.now) }

func (c *claim) holderRank() placement.Rank {
	return placement.HolderRank(c.Placement, c.countsFrom != 0)
}

// applyHistory applies the rules that depend on how the last leases of an id have ended.
func (n *Node) applyHistory(e *entry) {
	if !slices.ContainsFunc(e.claims, func(c *claim) bool { return c.Placement != highlander.Placement{} }) {
		return
	}

	history := n.historyOf(e.id)
	for _, c := range e.claims {
		if c.Token != 0 {
			n.setProbation(c, c.Won+int64(placement.Probation(history)))
		} else if until := placement.InheritedDemotion(c.Placement, c.peer.Name, time.Unix(0, c.peer.Born), history); !until.IsZero() {
			c.inherited = max(c.inherited, until.UnixNano())
		}
	}
}

// setProbation puts a lease on probation until a time of the cluster, unless that has passed.
func (n *Node) setProbation(c *claim, until int64) {
	if until <= n.Clock() {
		until = 0
	}
	c.peer.load.Remove(c.load())
	c.countsFrom = until
	c.peer.load.Add(c.load())
}

func (c *claim) isFinished() bool { return c.Condition.Reason == highlander.ReasonFinished }

// load returns what the claim adds to the load of its peer.
func (c *claim) load() placement.Load {
	if c.Token == 0 || c.isFinished() {
		return placement.Load{}
	}
	return placement.LoadOf(c.holderRank())
}

// expectedLoad returns the load of a peer once the moves under way are done.
func (p *peer) expectedLoad() placement.Load {
	load := p.load
	load.Add(p.movingLoad)
	return load
}

func byLoad(p, q *peer) int { return cmp.Compare(p.expectedLoad().Total, q.expectedLoad().Total) }
