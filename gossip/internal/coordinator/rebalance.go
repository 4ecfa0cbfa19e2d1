package coordinator

import (
	"slices"
	"time"

	"highlander/internal/placement"
)

// The coordinator asks for moves in passes, and only after something has changed. A pass first
// scans the ids that ask for placement, then moves those that qualify, from the node with the
// highest load first. Both steps are spread over rounds, so that they never hold up a hand-over.

const (
	// scanBudget is how many claims one round looks at.
	scanBudget = 5000

	// movesPerRound and maxMoves, the number under way at one time, limit the rate of moves.
	movesPerRound = 25
	maxMoves      = 250

	// moveTimeout is how long the coordinator counts on a move. Then it may ask again.
	moveTimeout = time.Minute
)

// rebalancer is the state of the passes.
type rebalancer struct {
	entries []*entry      // ids with a claim that asks for Spread or PreemptAfter
	passAt  time.Duration // when the next pass is due
	moves   []move        // under way

	// The current pass.
	unscanned []*entry
	preempted []*entry           // ids that may have to go to a higher priority
	surplus   map[*peer][]*entry // by holder, ids that may have to go to a lower load
}

// move is a request of placement that a holder has not carried out yet.
type move struct {
	entry    *entry
	won      int64 // identifies the lease
	pins     int   // claim.pins at the time of the request
	from, to *peer
	load     placement.Load
	askedAt  time.Duration
}

// watchPlacement makes the passes look at the id of a claim, if the claim may cause a move.
func (n *Node) watchPlacement(e *entry, c Claim) {
	if !e.placed && (c.Placement.Spread || c.Placement.PreemptAfter > 0) {
		e.placed = true
		n.rebalancer.entries = append(n.rebalancer.entries, e)
	}
}

// place does one round's part of a pass. The list must be complete.
func (n *Node) place() {
	r := &n.rebalancer
	r.moves = slices.DeleteFunc(r.moves, n.settleMove)

	idle := len(r.unscanned) == 0 && len(r.preempted) == 0 && len(r.surplus) == 0
	if idle && n.clock.now >= r.passAt {
		r.unscanned = r.entries
		r.entries = nil
		r.passAt = never
	}

	budget := scanBudget
	for ; len(r.unscanned) > 0 && budget > 0; r.unscanned = r.unscanned[1:] {
		budget -= 1 + len(r.unscanned[0].claims)
		n.scan(r.unscanned[0])
	}
	if len(r.unscanned) > 0 {
		return
	}

	limit := min(len(r.moves)+movesPerRound, maxMoves)
	for budget > 0 && len(r.moves) < limit {
		e := n.takeCandidate()
		if e == nil {
			return
		}
		budget -= 1 + len(e.claims)
		if to, _ := n.moveTarget(e); to != nil {
			n.startMove(e, to)
		}
	}
}

// scan notes whether an id should move now, or when it may.
func (n *Node) scan(e *entry) {
	r := &n.rebalancer
	if n.ids[e.id] != e {
		return // nobody claims it any more
	}
	r.entries = append(r.entries, e)

	if holder := e.holder(); holder != nil && holder.countsFrom != 0 && n.isDue(n.clock.toLocal(holder.countsFrom)) {
		n.setProbation(holder, 0)
		r.passAt = 0 // the ids that were scanned before have met other loads
	}

	switch to, preempts := n.moveTarget(e); {
	case to == nil:
	case preempts:
		r.preempted = append(r.preempted, e)
	default:
		from := e.holder().peer
		r.surplus[from] = append(r.surplus[from], e)
	}
}

// takeCandidate returns the next id of the pass that may have to move, or nil.
func (n *Node) takeCandidate() *entry {
	r := &n.rebalancer
	if len(r.preempted) > 0 {
		e := r.preempted[0]
		r.preempted = r.preempted[1:]
		return e
	}

	var from *peer
	for p := range r.surplus {
		if from == nil || byLoad(p, from) > 0 || byLoad(p, from) == 0 && byAge(p.Peer, from.Peer) < 0 {
			from = p
		}
	}
	if from == nil {
		return nil
	}
	e := r.surplus[from][0]
	if r.surplus[from] = r.surplus[from][1:]; len(r.surplus[from]) == 0 {
		delete(r.surplus, from)
	}
	return e
}

// moveTarget returns the claim to which an id should move now, or nil. It schedules a pass for
// the claims that have not waited long enough.
func (n *Node) moveTarget(e *entry) (to *claim, preempts bool) {
	holder := e.holder()
	if holder == nil || holder.isFinished() || holder.Pinned || !holder.peer.follower.claimsKnown || e.movesTo != "" {
		return nil, false
	}
	next := n.next(e, "", holder.peer)
	if next == nil {
		return nil, false
	}

	for _, c := range e.claims {
		if n.rankOf(c).Last && c.Token == 0 { // another node may be next then
			n.isDue(n.candidate(c).LastUntil())
		}
	}
	if c := n.candidate(next); c.MayPreempt(holder.holderRank()) && n.isDue(c.PreemptsAt()) {
		return next, true
	}

	return n.best(e, func(c *claim) bool {
		candidate := n.candidate(c)
		return c.peer != holder.peer && candidate.MayShare(holder.holderRank(), n.rankOf(next)) &&
			n.isDue(candidate.SharesAt(n.members.changedAt, c.peer.flaps)) && n.hasRoom(c.peer, holder)
	}), false
}

// hasRoom reports whether the loads call for the move of a lease to a peer.
func (n *Node) hasRoom(to *peer, holder *claim) bool {
	failed, fallsAt := to.failedMoves.Load(n.clock.now)
	if failed > 0 {
		n.isDue(fallsAt)
	}
	return placement.IsUneven(placement.Surplus(holder.holderRank(), holder.peer.expectedLoad(), to.expectedLoad(), failed))
}

// isDue reports whether a time has come, and otherwise schedules a pass for it.
func (n *Node) isDue(at time.Duration) bool {
	if at > n.clock.now {
		n.rebalancer.passAt = min(n.rebalancer.passAt, at)
	}
	return at <= n.clock.now
}

func (n *Node) startMove(e *entry, to *claim) {
	holder := e.holder()
	m := move{entry: e, won: holder.Won, pins: holder.pins, from: holder.peer, to: to.peer, load: holder.load(), askedAt: n.clock.now}
	m.from.movingLoad.Remove(m.load)
	m.to.movingLoad.Add(m.load)
	n.rebalancer.moves = append(n.rebalancer.moves, m)

	e.movesTo = to.peer.Name
	n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true, Placed: true})
}

// settleMove stops counting on a move that is done, has timed out, or has met a pinned lease, and
// reports whether it has.
func (n *Node) settleMove(m move) bool {
	holder := m.entry.holder()
	if holder != nil && holder.peer == m.from && holder.Won == m.won {
		if holder.pins == m.pins && n.clock.now-m.askedAt < moveTimeout {
			return false
		}
		if m.entry.movesTo == m.to.Name {
			m.entry.movesTo = ""
		}
	}
	m.from.movingLoad.Add(m.load)
	m.to.movingLoad.Remove(m.load)
	n.rebalancer.passAt = 0
	return true
}
