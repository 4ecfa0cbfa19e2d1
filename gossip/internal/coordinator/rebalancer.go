package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/placement"
)

const (
	// scanBudget limits how many claims the rebalancer examines in one round of background work.
	scanBudget = 5000

	// movesPerRound limits how many moves start in one round, and maxMoves how many are in progress at once.
	movesPerRound = 25
	maxMoves      = 250

	// moveTimeout is how long the coordinator waits for a holder to carry out a move. After that it cancels
	// the move, and may ask again.
	moveTimeout = time.Minute
)

// rebalancer decides which leases the coordinator asks to move, to implement the placement options Spread and
// PreemptAfter, and to relieve a sick node.
//
// It works in passes. A pass starts only after something has changed, or at a time that an earlier pass has
// scheduled, for example when a claim will have waited for PreemptAfter. A pass has two steps:
//
//  1. It scans the ids that use these options.
//  2. It starts the moves: first those to a node with a higher priority, and then those that relieve the node
//     with the highest load.
//
// Both steps are split over several rounds, so that they do not delay a grant.
type rebalancer struct {
	// watched contains the entries that the next pass will scan. A pass moves them all to unscanned, and puts
	// each entry back when it scans it.
	watched []*entry

	passAt time.Duration // when the next pass is due
	moves  []move        // the moves in progress; peer.movingLoad sums their effect on each peer

	// The remaining fields are the state of the current pass, and are empty between passes.
	unscanned []*entry
	preempted []*entry // ids that should move to a node with a higher priority

	// surplus contains the ids that should move to a less loaded node, keyed by their current holder. A key is
	// deleted when its slice becomes empty.
	surplus map[*peer][]*entry
}

// move is a request to release a lease, made by the rebalancer, that the holder has not carried out yet.
type move struct {
	entry    *entry
	won      int64  // Claim.Won, which identifies the lease
	pins     int    // claim.pins at the time of the request; a further pin cancels the move
	stream   Stream // the stream that carried the request; if it has ended, the request may be lost
	from, to *peer
	load     placement.Load
	askedAt  time.Duration
}

func newRebalancer() rebalancer { return rebalancer{surplus: map[*peer][]*entry{}} }

// watch handles a new claim for the entry's id; p contains the claim's placement options. If these options can
// cause a move, all future passes scan the entry.
func (r *rebalancer) watch(e *entry, p highlander.Placement) {
	if p.Spread || p.PreemptAfter > 0 {
		r.startWatching(e)
	}
}

func (r *rebalancer) startWatching(e *entry) {
	if !e.watched {
		e.watched = true
		r.watched = append(r.watched, e)
	}
}

// noteChange handles a change of an id's claims. It starts watching the id if the holder must yield it
// because its node is sick. It schedules a pass if the id is watched.
func (r *rebalancer) noteChange(e *entry, clk clock) {
	if holder := e.holder(); holder != nil && holder.mustYield(clk) {
		r.startWatching(e)
	}
	if e.watched {
		r.passAt = 0
	}
}

// noteRelease handles the release of the lease c. If the id had recently moved to c's node and its child has
// failed there, noteRelease records a failed move for that node. The rebalancer then moves fewer ids to the node
// for a while.
//
// noteRelease looks up how the previous lease ended, so call it before this release is added to the history.
func (r *rebalancer) noteRelease(c *claim, l *list, h *history, clk clock) {
	end := highlander.LeaseEnd{Time: time.Unix(0, clk.cluster()), Reason: c.Condition.Reason}
	earlier := func() []highlander.LeaseEnd { return h.ends(c.ID, l.holderOf(c.ID)) }
	c.peer.failedMoves.NoteEnd(c.Placement, end, earlier, clk.now)
}

// step does one round's work on the current pass. If no pass is running, it starts a pass if one is due. It
// returns the moves that it has started; the slice is valid until the next call. Call step only while the list
// is complete.
func (r *rebalancer) step(l *list, nodesChangedAt time.Duration, clk clock) []move {
	r.moves = slices.DeleteFunc(r.moves, func(m move) bool { return r.tryEndMove(m, clk.now) })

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

// scan adds an id to r.preempted or r.surplus if the id should move now. If the id may have to move later,
// scan schedules a pass for that time.
func (r *rebalancer) scan(e *entry, nodesChangedAt time.Duration, clk clock) {
	r.watched = append(r.watched, e)

	holder := e.holder()
	isOnProbation := holder != nil && holder.probationEnd != 0
	if isOnProbation && r.isDue(clk.toLocal(holder.probationEnd), clk.now) {
		holder.setProbation(0, clk)
		// After a recent failure of its child, a lease is on probation, and is balanced separately from the
		// healthy leases. This lease now counts as healthy, which changes the load of its node. So the ids
		// scanned earlier need another pass.
		r.passAt = 0
	}

	switch to, preempts := r.target(e, nodesChangedAt, clk); {
	case to == nil:
	case preempts:
		r.preempted = append(r.preempted, e)
	default:
		r.surplus[holder.peer] = append(r.surplus[holder.peer], e)
	}
}

// takeCandidate removes and returns the next id of the pass that may have to move, or nil.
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

// target returns the waiting claim to which an id should move now, or nil. The second result is true if the id
// should move because that claim has a higher priority or the holder is sick, and false if it should move
// to balance the load.
//
// A claim qualifies only after it has waited for some time. If that time is not over yet, target schedules a
// pass for its end.
func (r *rebalancer) target(e *entry, nodesChangedAt time.Duration, clk clock) (to *claim, preempts bool) {
	holder := e.holder()
	if holder == nil || !holder.isMovable() || e.movesTo != "" {
		return nil, false
	}
	next := e.nextElsewhere(holder, "", clk)
	if next == nil {
		return nil, false
	}

	// A claim can be last in line for a limited time, for example after the child has failed on its node. The
	// order of the claims may change when that time ends, so schedule a pass for then.
	for _, c := range e.claims {
		if !c.isLease() && c.rank(clk).Last {
			r.schedulePass(c.candidate(clk).LastUntil(), clk.now)
		}
	}
	if holder.mustYield(clk) && !next.rank(clk).Last {
		return next, true
	}
	if c := next.candidate(clk); c.MayPreempt(holder.holderRank()) && r.isDue(c.PreemptsAt(), clk.now) {
		return next, true
	}

	return e.best(clk, func(c *claim) bool {
		candidate := c.candidate(clk)
		mayShare := c.peer != holder.peer && candidate.MayShare(holder.holderRank(), next.rank(clk))
		return mayShare && r.isDue(candidate.SharesAt(nodesChangedAt, c.peer.hostDeaths), clk.now) && r.improvesBalance(c.peer, holder, clk.now)
	}), false
}

// improvesBalance reports whether moving the holder's lease to dest would make the load more even. A node's load
// is the number of its leases with the option Spread. The load of the holder's node must exceed dest's load by
// at least two.
//
// If a child has recently failed after its id moved to dest, that id still counts as load on dest. Otherwise a
// node on which every child fails would always have the lowest load, and one working child after another would
// be moved there.
func (r *rebalancer) improvesBalance(dest *peer, holder *claim, now time.Duration) bool {
	failed, fallsAt := dest.failedMoves.Load(now)
	if failed > 0 {
		r.schedulePass(fallsAt, now)
	}
	return placement.IsUneven(placement.Surplus(holder.holderRank(), holder.peer.expectedLoad(), dest.expectedLoad(), failed))
}

// isDue reports whether the time t has come. If not, it schedules a pass for that time.
func (r *rebalancer) isDue(t, now time.Duration) bool {
	r.schedulePass(t, now)
	return t <= now
}

// schedulePass makes the next pass start no later than the time t. It ignores a time that is not in the
// future.
func (r *rebalancer) schedulePass(t, now time.Duration) {
	if t > now {
		r.passAt = min(r.passAt, t)
	}
}

func (r *rebalancer) start(e *entry, to *peer, now time.Duration) {
	holder := e.holder()
	m := move{
		entry: e, won: holder.Won, pins: holder.pins, stream: holder.peer.follower.stream,
		from: holder.peer, to: to, load: holder.load(), askedAt: now,
	}
	m.from.movingLoad.Remove(m.load)
	m.to.movingLoad.Add(m.load)
	r.moves = append(r.moves, m)
	e.planMove(to)
}

// tryEndMove reports whether the move is over, and if so removes its effect on the peers' expected loads. A
// move is over when the old lease has ended. It is also over, and is canceled, if moveTimeout has passed, or
// if the holder has pinned the lease or lost its stream since the request.
func (r *rebalancer) tryEndMove(m move, now time.Duration) bool {
	holder := m.entry.holder()
	if isUnmoved := holder != nil && holder.peer == m.from && holder.Won == m.won; isUnmoved {
		if holder.pins == m.pins && m.from.follower.stream == m.stream && now-m.askedAt < moveTimeout {
			return false
		}
		m.entry.cancelMove(m.to)
	}
	m.from.movingLoad.Add(m.load)
	m.to.movingLoad.Remove(m.load)
	r.passAt = 0
	return true
}
