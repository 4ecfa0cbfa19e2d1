package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/placement"
)

const (
	// scanBudget is how many claims one round looks at.
	scanBudget = 5000

	// movesPerRound and maxMoves, the number under way at one time, limit the rate of moves.
	movesPerRound = 25
	maxMoves      = 250

	// moveTimeout is how long the coordinator counts on a move. Then it may ask again.
	moveTimeout = time.Minute
)

// rebalancer decides which leases the coordinator asks to move, for Spread and PreemptAfter.
//
// It works in passes, and only after a change. A pass first scans the ids that ask for placement,
// and then moves those that qualify, from the node with the highest load first. Both steps are
// spread over rounds, so that they never delay a hand-over.
type rebalancer struct {
	watched []*entry      // the ids for the next pass; each watched entry on the list is here or in unscanned
	passAt  time.Duration // when the next pass is due
	moves   []move        // under way; they add up to peer.movingLoad

	// The current pass. All are empty between passes.
	unscanned []*entry
	preempted []*entry           // ids that may have to go to a higher priority
	surplus   map[*peer][]*entry // by holder, ids that may have to go to a lower load; no slice is empty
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

func newRebalancer() rebalancer { return rebalancer{surplus: map[*peer][]*entry{}} }

// watch includes an id in the passes, if the placement of a new claim may cause a move.
func (r *rebalancer) watch(e *entry, p highlander.Placement) {
	if !e.watched && (p.Spread || p.PreemptAfter > 0) {
		e.watched = true
		r.watched = append(r.watched, e)
	}
}

// noteChange schedules a pass if the changed id is watched.
func (r *rebalancer) noteChange(e *entry) {
	if e.watched {
		r.passAt = 0
	}
}

// noteRelease counts a lease that has failed soon after a move against its node. Call it before
// the release is in the history.
func (r *rebalancer) noteRelease(c *claim, l *list, h *history, clk clock) {
	end := highlander.LeaseEnd{Time: time.Unix(0, clk.cluster()), Reason: c.Condition.Reason}
	earlier := func() []highlander.LeaseEnd { return h.ends(c.ID, l.holderOf(c.ID)) }
	c.peer.failedMoves.NoteEnd(c.Placement, end, earlier, clk.now)
}

// step does one round's share of a pass. It returns the moves to ask for, which are valid until the
// next call. The list must be complete.
func (r *rebalancer) step(l *list, nodesChangedAt time.Duration, clk clock) []move {
	r.moves = slices.DeleteFunc(r.moves, func(m move) bool { return r.settle(m, clk.now) })

	isIdle := len(r.unscanned) == 0 && len(r.preempted) == 0 && len(r.surplus) == 0
	if isIdle && clk.now >= r.passAt {
		r.unscanned, r.watched = r.watched, nil
		r.passAt = never
	}

	budget := scanBudget
	for ; len(r.unscanned) > 0 && budget > 0; r.unscanned = r.unscanned[1:] {
		e := r.unscanned[0]
		budget -= 1 + len(e.claims)
		if isOnList := l.entry(e.id) == e; isOnList {
			r.scan(e, nodesChangedAt, clk)
		}
	}
	if len(r.unscanned) > 0 {
		return nil
	}

	earlier := len(r.moves)
	for budget > 0 && len(r.moves) < min(earlier+movesPerRound, maxMoves) {
		e := r.takeCandidate()
		if e == nil {
			break
		}
		budget -= 1 + len(e.claims)
		if to, _ := r.target(e, nodesChangedAt, clk); to != nil {
			r.start(e, to.peer, clk.now)
		}
	}
	return r.moves[earlier:]
}

// scan notes whether an id should move now, or when it may.
func (r *rebalancer) scan(e *entry, nodesChangedAt time.Duration, clk clock) {
	r.watched = append(r.watched, e)

	holder := e.holder()
	isOnProbation := holder != nil && holder.probationEnd != 0
	if isOnProbation && r.isDue(clk.toLocal(holder.probationEnd), clk.now) {
		holder.setProbation(0, clk)
		r.passAt = 0 // this changes the load by which the earlier ids of the pass were judged
	}

	switch to, preempts := r.target(e, nodesChangedAt, clk); {
	case to == nil:
	case preempts:
		r.preempted = append(r.preempted, e)
	default:
		r.surplus[holder.peer] = append(r.surplus[holder.peer], e)
	}
}

// takeCandidate returns the next id of the pass that may have to move, or nil.
func (r *rebalancer) takeCandidate() *entry {
	if len(r.preempted) > 0 {
		e := r.preempted[0]
		r.preempted = r.preempted[1:]
		return e
	}

	var from *peer // the oldest of the peers with the highest load
	for p := range r.surplus {
		if from == nil || cmp.Or(byLoad(from, p), byAge(p.Peer, from.Peer)) < 0 {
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

// target returns the claim to which an id should move now, or nil. It schedules a pass for the
// claims that have not waited long enough.
func (r *rebalancer) target(e *entry, nodesChangedAt time.Duration, clk clock) (to *claim, preempts bool) {
	holder := e.holder()
	if holder == nil || !holder.isMovable() || e.movesTo != "" {
		return nil, false
	}
	next := e.nextElsewhere(holder, "", clk)
	if next == nil {
		return nil, false
	}

	// The order of the waiting claims may change when one of them no longer goes last.
	for _, c := range e.claims {
		if !c.isLease() && c.rank(clk).Last {
			r.schedulePass(c.candidate(clk).LastUntil(), clk.now)
		}
	}
	if c := next.candidate(clk); c.MayPreempt(holder.holderRank()) && r.isDue(c.PreemptsAt(), clk.now) {
		return next, true
	}

	return e.best(clk, func(c *claim) bool {
		candidate := c.candidate(clk)
		mayShare := c.peer != holder.peer && candidate.MayShare(holder.holderRank(), next.rank(clk))
		return mayShare && r.isDue(candidate.SharesAt(nodesChangedAt, c.peer.flaps), clk.now) && r.hasRoom(c.peer, holder, clk.now)
	}), false
}

// hasRoom reports whether the loads call for the move of a lease to a peer.
func (r *rebalancer) hasRoom(to *peer, holder *claim, now time.Duration) bool {
	failed, fallsAt := to.failedMoves.Load(now)
	if failed > 0 {
		r.schedulePass(fallsAt, now)
	}
	return placement.IsUneven(placement.Surplus(holder.holderRank(), holder.peer.expectedLoad(), to.expectedLoad(), failed))
}

// isDue reports whether a time has come, and otherwise schedules a pass for it.
func (r *rebalancer) isDue(at, now time.Duration) bool {
	r.schedulePass(at, now)
	return at <= now
}

// schedulePass schedules a pass for a time, if that is in the future.
func (r *rebalancer) schedulePass(at, now time.Duration) {
	if at > now {
		r.passAt = min(r.passAt, at)
	}
}

func (r *rebalancer) start(e *entry, to *peer, now time.Duration) {
	holder := e.holder()
	m := move{entry: e, won: holder.Won, pins: holder.pins, from: holder.peer, to: to, load: holder.load(), askedAt: now}
	m.from.movingLoad.Remove(m.load)
	m.to.movingLoad.Add(m.load)
	r.moves = append(r.moves, m)
	e.planMove(to)
}

// settle ends a move that is done, has timed out, or has crossed a pin, and reports whether it did.
func (r *rebalancer) settle(m move, now time.Duration) bool {
	holder := m.entry.holder()
	if isUnmoved := holder != nil && holder.peer == m.from && holder.Won == m.won; isUnmoved {
		if holder.pins == m.pins && now-m.askedAt < moveTimeout {
			return false
		}
		m.entry.cancelMove(m.to)
	}
	m.from.movingLoad.Add(m.load)
	m.to.movingLoad.Remove(m.load)
	r.passAt = 0
	return true
}
