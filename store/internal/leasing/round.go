package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/placement"
)

const (
	// lateHolderWait is the delay before the next round, if a round skipped moves because a holder had missed
	// a renewal or an id had no holder.
	lateHolderWait = time.Second

	// maxMoves limits the number of moves to one node that are in progress at the same time.
	maxMoves = 100

	// maxNewHeirs limits the number of ids for which a node makes itself the heir in one round.
	maxNewHeirs = 1000
)

// round is one pass of spreading over the ids that this node waits for. It has two goals:
//
//   - Balance the heirs. This node becomes the heir of some ids, so that the ids of any holder would be
//     distributed evenly if that holder died.
//   - Balance the holders. Once the set of nodes has been stable for a while, this node requests moves from
//     nodes that hold at least two more ids than it does. Each move makes the counts more even, so the moves
//     eventually stop.
type round struct {
	own contender

	// sharesAt returns the time from which a waiting claim of this node may request a move. The delay lets
	// the set of nodes settle first.
	sharesAt func(placement.Candidate[Instant]) Instant

	// These counts cover all ids that take part in spreading. The round updates the counts with each decision
	// that it makes.
	load     map[*session]placement.Load // the ids that each session will hold once the pending moves are done
	heirs    map[succession]int
	incoming int // the number of pending moves to this node

	// candidates contains the ids for which this node may become the heir or request a move, grouped by
	// holder.
	candidates map[*session][]*idState

	// stalled contains the ids for which this node has requested a move, but whose holder has postponed the
	// move because the lease is pinned.
	stalled []*idState

	awaitsFree bool // this node waits for an id that has no holder

	// The result of the round.
	bids    []bid   // at most one for each id
	retryAt Instant // when to run another round even if no record changes
}

// succession is a pair of a holder and an heir. For each pair, round.heirs counts the ids that have this
// holder and this heir.
type succession struct{ holder, heir *session }

// bid is a round's decision to write this node into an id's record as the heir.
type bid struct {
	id *idState

	// If move is true, the write also requests a move of the id to this node. If move is false, the write
	// withdraws the id's move request, if placement has made one.
	move bool
}

func newRound(own contender, sharesAt func(placement.Candidate[Instant]) Instant) *round {
	return &round{
		own:        own,
		sharesAt:   sharesAt,
		load:       map[*session]placement.Load{},
		heirs:      map[succession]int{},
		candidates: map[*session][]*idState{},
		retryAt:    Never,
	}
}

func (r *round) retryBy(at Instant) { r.retryAt = min(r.retryAt, at) }

// add includes an id in the round's counts. All ids must be added before the round makes any decision.
func (r *round) add(id *idState) {
	if isGone(id.holder) {
		if id.unreadable == nil && len(id.waiting) > 0 && id.waiting[0].Placement.Spread {
			r.awaitsFree = true
		}
		return
	}
	if !id.HolderRank.IsSpread() || id.Finished {
		return
	}

	// Count this node's unconfirmed write as if it had succeeded, so that the round does not request too many
	// ids.
	self := r.own.self
	heir, moving := id.heir, id.isMoving()
	writing := id.isBeingWritten(r.own.now) && id.holder != self
	if writing {
		heir, moving = self, id.askedToMove
		r.retryBy(id.retryAt)
	}

	if moving && !isGone(heir) {
		r.count(id, nil, heir)
		if heir == self {
			r.incoming++
			isStalled := id.wasBusy() && id.isMovingByPlacement()
			if isStalled && !writing && len(id.waiting) > 0 {
				r.stalled = append(r.stalled, id)
			}
		}
		return
	}
	r.count(id, nil, id.holder)
	r.heirs[succession{id.holder, heir}]++
	if !writing && id.holder != self {
		r.addCandidate(id)
	}
}

// addCandidate adds an id to r.candidates if this node waits for the id with spreading enabled. It skips the
// id if this node currently ranks last, or if the id's heir has a better rank than this node.
func (r *round) addCandidate(id *idState) {
	if !id.isWaiting() || id.unreadable != nil {
		return
	}
	rank := r.own.rank(id)
	if rank.Last {
		r.retryBy(r.own.rankChangesAt(id))
		return
	}
	if rank.Spread && (isGone(id.heir) || !id.HeirRank.Outranks(rank)) {
		r.candidates[id.holder] = append(r.candidates[id.holder], id)
	}
}

// count transfers an id from the load of one session to the load of another. If the first session is nil, the
// id is only added to the load of the second.
func (r *round) count(id *idState, from, to *session) {
	load := r.load[to]
	load.Add(placement.LoadOf(id.HolderRank))
	r.load[to] = load

	if from != nil {
		load = r.load[from]
		load.Remove(placement.LoadOf(id.HolderRank))
		r.load[from] = load
	}
}

// withdrawNeedlessMoves withdraws the move requests in r.stalled that the current loads no longer justify. A
// pinned lease can postpone a move for the whole run of a scheduled job, and the loads can change in that
// time. The count in failed is added to this node's load, for the reason given at requestMoves.
func (r *round) withdrawNeedlessMoves(failed int) {
	self := r.own.self
	r.shuffle(r.stalled)
	r.stalled = slices.DeleteFunc(r.stalled, func(id *idState) bool {
		r.count(id, self, id.holder)
		surplus := placement.Surplus(id.HolderRank, r.load[id.holder], r.load[self], failed)
		if placement.IsUneven(surplus) || r.own.candidate(id).MayPreempt(id.HolderRank) {
			r.count(id, id.holder, self)
			return false
		}

		r.heirs[succession{id.holder, self}]++
		r.incoming--
		r.bids = append(r.bids, bid{id: id})
		return true
	})
}

// replaceStalledMoves tries to replace each postponed move (r.stalled) with a move of another id from the
// same holder. It skips ids whose current lease has already postponed a move. If there is no replacement, the
// original request stays, and the id moves when its lease is unpinned.
func (r *round) replaceStalledMoves() {
	r.shuffle(r.stalled)
	for _, busy := range r.stalled {
		others := r.candidates[busy.holder]
		r.shuffle(others)
		i := slices.IndexFunc(others, func(id *idState) bool {
			isSameLoad := id.HolderRank.Probation == busy.HolderRank.Probation
			return !id.wasBusy() && isSameLoad && r.own.now >= r.movableAt(id)
		})
		if i < 0 || r.own.candidate(busy).MayPreempt(busy.HolderRank) {
			continue
		}

		r.bids = append(r.bids, bid{id: busy}, bid{id: others[i], move: true})
		r.candidates[busy.holder] = slices.Delete(others, i, i+1)
	}
}

// requestMoves requests moves to this node from the holders with the most ids.
//
// A node on which every child fails would look idle, and would take one healthy id after another. To prevent
// that, the count in failed is added to this node's load. It counts the ids that moved to this node and whose
// child has recently failed here. fallsAt is when that count next decreases.
func (r *round) requestMoves(failed int, fallsAt Instant) {
	self, now := r.own.self, r.own.now

	// Do not request moves while an id that this node waits for is free. After an outage, this node may hold
	// fewer ids only because it has not taken its own ids back yet.
	if r.awaitsFree {
		r.retryBy(now.Add(lateHolderWait))
		return
	}
	if failed > 0 {
		r.retryBy(fallsAt)
	}

	holders := r.holders()
	nextIndex := map[*session]int{} // for each holder, the index of the next id to try in r.candidates
	for budget := -1; budget != 0 && r.incoming < maxMoves && len(holders) > 0; {
		holder := slices.MaxFunc(holders, func(a, b *session) int { return cmp.Compare(r.load[a].Total, r.load[b].Total) })
		if !placement.IsUneven(r.load[holder].Total - r.load[self].Total) {
			break
		}
		late := !r.own.sessions.isResponsive(holder, now)
		if late {
			r.retryBy(now.Add(lateHolderWait))
		}
		if late || nextIndex[holder] == len(r.candidates[holder]) {
			holders = slices.DeleteFunc(holders, func(s *session) bool { return s == holder })
			continue
		}

		if nextIndex[holder] == 0 {
			r.shuffle(r.candidates[holder])
		}
		id := r.candidates[holder][nextIndex[holder]]
		nextIndex[holder]++
		surplus := placement.Surplus(id.HolderRank, r.load[holder], r.load[self], failed)
		if !placement.IsUneven(surplus) {
			continue
		}
		if at := r.movableAt(id); now < at {
			r.retryBy(at)
			continue
		}

		if budget < 0 {
			budget = r.fairShare(surplus)
		}
		budget--
		r.count(id, holder, self)
		r.heirs[succession{holder, id.heir}]--
		r.incoming++
		r.bids = append(r.bids, bid{id: id, move: true})
	}
}

// movableAt returns the earliest time at which this node may request the move of an id in r.candidates. It
// returns Never if placement forbids the move, for example because the holder has a higher priority.
func (r *round) movableAt(id *idState) Instant {
	c := r.own.candidate(id)

	// MayShare expects the heir's rank as its second argument, and checks that the heir does not outrank this
	// node. addCandidate has already checked that, so pass this node's own rank, which always passes.
	if !c.MayShare(id.HolderRank, c.Rank(r.own.now)) {
		return Never
	}
	return r.sharesAt(c)
}

// balanceHeirs makes this node the heir of more ids. It replaces an id's heir if, after the death of the id's
// holder, that heir would hold at least two more ids than this node.
func (r *round) balanceHeirs() {
	moves := r.bids // at most a few hundred (see maxMoves), so the linear search below is cheap
	left := maxNewHeirs
	for _, holder := range r.holders() {
		if left == 0 || !r.hasUnevenHeirs(holder) {
			continue
		}

		r.shuffle(r.candidates[holder])
		budget := -1
		for _, id := range r.candidates[holder] {
			if budget == 0 || left == 0 {
				break
			}
			surplus := r.heirSurplus(holder, id.heir)
			if isGone(id.heir) || !placement.IsUneven(surplus) || slices.Contains(moves, bid{id: id, move: true}) {
				continue
			}

			if budget < 0 {
				budget = r.fairShare(surplus)
			}
			budget--
			left--
			r.heirs[succession{holder, id.heir}]--
			r.heirs[succession{holder, r.own.self}]++
			r.bids = append(r.bids, bid{id: id})
		}
	}
}

func (r *round) hasUnevenHeirs(holder *session) bool {
	for _, heir := range r.own.sessions.byKey {
		isHeir := !heir.Ended && r.heirs[succession{holder, heir}] > 0
		if isHeir && placement.IsUneven(r.heirSurplus(holder, heir)) {
			return true
		}
	}
	return false
}

// heirSurplus returns how many more ids the given heir would hold than this node if the given holder died.
func (r *round) heirSurplus(holder, heir *session) int {
	after := func(s *session) int { return r.load[s].Total + r.heirs[succession{holder, s}] }
	return after(heir) - after(r.own.self)
}

// fairShare returns how many ids this node requests in one round, given how many more ids another node has.
// The result is only a fraction of that difference, because other nodes act on the same counts at the same
// time. If each of them requested the whole difference, they would overshoot. Later rounds even out the
// remainder.
func (r *round) fairShare(difference int) int {
	return max(1, difference/(2*len(r.own.sessions.byKey)))
}

// holders returns the sessions that hold the ids in r.candidates, sorted by key.
func (r *round) holders() []*session {
	var holders []*session
	for holder := range r.candidates {
		holders = append(holders, holder)
	}
	slices.SortFunc(holders, func(a, b *session) int { return cmp.Compare(a.key, b.key) })
	return holders
}

// shuffle sorts ids into a pseudo-random order that differs for each node, so that two nodes rarely bid for
// the same id. Sorting is the expensive part of a round, so callers shuffle only the lists that they are
// about to pick from.
func (r *round) shuffle(ids []*idState) {
	seed := r.own.self.hash
	slices.SortFunc(ids, func(a, b *idState) int { return cmp.Compare(mix(a.hash^seed), mix(b.hash^seed)) })
}
