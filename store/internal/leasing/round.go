package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/placement"
)

const (
	// lateHolderWait is how soon a node looks again at a holder that has missed a renewal, or at an
	// id without a holder.
	lateHolderWait = time.Second

	// maxMoves is how many moves to one node are under way at most.
	maxMoves = 100

	// maxNewHeirs is of how many ids a node becomes the heir in one round.
	maxNewHeirs = 1000
)

// round is one round of spreading, in which a node looks at the ids that it waits for. It becomes the
// heir of some, so that the ids of any node would spread evenly if that node died. After a quiet time it
// also asks for moves from nodes that hold at least two more than it does. Each move makes the counts
// more even, so the moves come to an end.
type round struct {
	own contender

	// sharesAt returns from when a claim of this node may get an id by a move.
	sharesAt func(placement.Candidate[Instant]) Instant

	// The counts of all spread ids. The round updates them as it decides.
	load     map[*session]placement.Load // ids held, once the moves under way are done
	heirs    map[succession]int
	incoming int // moves to this node that are under way

	candidates map[*session][]*idState // by holder, the ids that this node waits for with an equal rank
	stalled    []*idState              // the incoming ids that wait for a pinned lease
	awaitsFree bool                    // this node waits for an id that has no holder

	// The result.
	bids    []bid   // at most one for each id
	retryAt Instant // when another round may decide more, though no record has changed
}

type succession struct{ holder, heir *session }

// bid is the decision to write this node as the heir of an id.
type bid struct {
	id   *idState
	move bool // also ask the holder to move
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

// add counts an id. All ids are added before the round decides anything.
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

	// A write of this node that the watch has not reported yet counts as done.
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

// count adds an id to the load of one node, and removes it from the load of another unless that is nil.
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

// withdrawNeedlessMoves withdraws the stalled requests that this node would no longer make. Such a
// request can wait for as long as a run takes, and the counts may change in that time. failed is the
// count of placement.FailedMoves.Load.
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

// replaceStalledMoves asks for other ids in place of those whose holder is busy with a run. If the
// holder was busy with all its ids, the request stands, and the id moves when the run has ended.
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

// requestMoves asks the nodes with the most ids for some of them. Its arguments are the results of
// placement.FailedMoves.Load.
func (r *round) requestMoves(failed int, fallsAt Instant) {
	self, now := r.own.self, r.own.now

	// After an outage, this node may have fewer ids only because it is the last to get them back.
	if r.awaitsFree {
		r.retryBy(now.Add(lateHolderWait))
		return
	}
	if failed > 0 {
		r.retryBy(fallsAt)
	}

	holders := r.holders()
	nextIndex := map[*session]int{} // by holder, the index of its next candidate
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

// movableAt returns from when this node may ask for a candidate, or Never.
func (r *round) movableAt(id *idState) Instant {
	c := r.own.candidate(id)
	if !c.MayShare(id.HolderRank, c.Rank(r.own.now)) { // addCandidate has compared the claim with the heir
		return Never
	}
	return r.sharesAt(c)
}

// balanceHeirs replaces heirs that would end up with at least two more ids than this node, if the
// holder died.
func (r *round) balanceHeirs() {
	moves := r.bids // few: see maxMoves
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

// heirSurplus returns how many more ids than this node an heir would hold if the holder died.
func (r *round) heirSurplus(holder, heir *session) int {
	after := func(s *session) int { return r.load[s].Total + r.heirs[succession{holder, s}] }
	return after(heir) - after(r.own.self)
}

// fairShare returns how much of a difference this node evens out in one round. Other nodes act on
// the same counts, so it leaves the rest for later rounds.
func (r *round) fairShare(difference int) int {
	return max(1, difference/(2*len(r.own.sessions.byKey)))
}

// holders returns the nodes that hold candidates, in a fixed order.
func (r *round) holders() []*session {
	var holders []*session
	for holder := range r.candidates {
		holders = append(holders, holder)
	}
	slices.SortFunc(holders, func(a, b *session) int { return cmp.Compare(a.key, b.key) })
	return holders
}

// shuffle puts ids into an order that differs for each node, so that nodes rarely write the same
// record. It is the costly part of a round, and most rounds do not need it.
func (r *round) shuffle(ids []*idState) {
	seed := r.own.self.hash
	slices.SortFunc(ids, func(a, b *idState) int { return cmp.Compare(mix(a.hash^seed), mix(b.hash^seed)) })
}
