package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/placement"
)

// Spreading needs to compare all ids, so it runs in rounds, and only while something has changed.
// In each round a node looks at the ids that it waits for. It becomes the heir of some, so that
// the ids of any node would spread evenly if that node died. After a quiet time it also asks for
// moves from nodes that hold at least two more than it does. Each move makes the counts more even,
// so the moves come to an end.

const (
	// roundInterval is the mean time between two rounds of a node.
	roundInterval = 250 * time.Millisecond

	// roundDelay is how long a round waits after a change, so that it does not hold up the
	// hand-over that has caused it.
	roundDelay = 100 * time.Millisecond

	// lateHolderWait is how soon a node looks again at a holder that has missed a renewal, or at an
	// id without a holder.
	lateHolderWait = time.Second

	// maxMoves is how many moves to one node are under way at most.
	maxMoves = 100

	// maxNewHeirs is of how many ids a node becomes the heir in one round.
	maxNewHeirs = 1000
)

// spreading is the state of the rounds.
type spreading struct {
	wanted         bool    // a claim of this node has asked for Placement.Spread
	changed        bool    // since the last round
	earliestRound  Instant // limits the rate
	retryAt        Instant // a round is due then, even if nothing has changed; zero for never
	nodesChangedAt Instant
}

// markSpreadChanged has a round run soon.
func (n *Node) markSpreadChanged() {
	if s := &n.spreading; !s.changed {
		s.changed = true
		s.earliestRound = max(s.earliestRound, n.now.Add(roundDelay))
	}
}

// concernsSpread reports whether a change of an id's record matters to a round.
func concernsSpread(before, after idValue) bool {
	if !before.HolderRank.IsSpread() && !after.HolderRank.IsSpread() {
		return false
	}
	before.Failures = after.Failures
	before.Message = after.Message
	before.Since = after.Since // it changes only with the token, and equal times may differ for ==
	return before != after
}

// census is the state of all spread ids at the start of a round.
type census struct {
	load       map[*session]placement.Load // ids held, once the moves under way are done
	heirs      map[[2]*session]int         // by holder and heir
	candidates map[*session][]*idState     // by holder, the ids that this node waits for with an equal rank
	incoming   int                         // moves to this node that are under way
	stalled    []*idState                  // of those, the ones that wait for a pinned lease
	awaitsFree bool                        // this node waits for an id that has no holder
	settlesAt  Instant                     // when the next claim stops going last
}

// spread runs a round if one is due, and returns when the next one may be.
func (n *Node) spread() Instant {
	s := &n.spreading
	if !s.wanted || n.closing || n.own.current.revision == "" {
		return Never
	}
	if !s.changed && s.retryAt == 0 {
		return Never
	}
	due := max(s.earliestRound, n.pause.until)
	if !s.changed {
		due = max(due, s.retryAt)
	}
	if n.now < due {
		return due
	}

	// The jitter keeps nodes from acting on the same counts at the same moment.
	jitter := time.Duration(mix(n.own.current.hash^uint64(n.now)) % uint64(roundInterval))
	s.earliestRound = n.now.Add(roundInterval/2 + jitter)
	s.changed = false
	s.retryAt = 0

	writes := len(n.ready.Writes)
	c := n.takeCensus()
	n.replaceStalledMoves(c)
	next := min(c.settlesAt, n.requestMoves(c))
	n.balanceHeirs(c)
	if len(n.ready.Writes) > writes { // they may be lost
		next = min(next, n.now.Add(writeTimeout(n.config.TTL)))
	}
	if next != Never {
		s.retryAt = next
	}
	return next
}

func (n *Node) takeCensus() *census {
	c := &census{load: map[*session]placement.Load{}, heirs: map[[2]*session]int{}, candidates: map[*session][]*idState{}, settlesAt: Never}
	for _, id := range n.ids {
		if isGone(id.holder) && id.unreadable == nil && len(id.waiting) > 0 && id.waiting[0].Placement.Spread {
			c.awaitsFree = true
		}
		if !id.HolderRank.IsSpread() || isGone(id.holder) || id.Finished {
			continue
		}

		// A write of this node that the watch has not reported yet counts as done.
		heir, moving := id.heir, id.isMoving()
		writing := id.isBeingWritten(n.now) && id.holder != n.own.current
		if writing {
			heir, moving = n.own.current, id.askedToMove
			c.settlesAt = min(c.settlesAt, id.retryAt)
		}

		if moving && !isGone(heir) {
			c.count(id, nil, heir)
			if heir == n.own.current {
				c.incoming++
				if !writing && id.wasBusy() && !id.isMovingByOrder() && len(id.waiting) > 0 {
					c.stalled = append(c.stalled, id)
				}
			}
			continue
		}
		c.count(id, nil, id.holder)
		c.heirs[[2]*session{id.holder, heir}]++
		if !writing && id.holder != n.own.current {
			n.addCandidate(c, id)
		}
	}
	return c
}

// count adds an id to the load of one node, and removes it from the load of another unless that is nil.
func (c *census) count(id *idState, from, to *session) {
	load := c.load[to]
	load.Add(placement.LoadOf(id.HolderRank))
	c.load[to] = load

	if from != nil {
		load = c.load[from]
		load.Remove(placement.LoadOf(id.HolderRank))
		c.load[from] = load
	}
}

// sortCandidates puts ids into an order that differs for each node, so that nodes rarely write
// the same record. It is the costly part of a round, and most rounds do not need it.
func (n *Node) sortCandidates(ids []*idState) {
	slices.SortFunc(ids, func(a, b *idState) int {
		return cmp.Compare(mix(a.hash^n.own.current.hash), mix(b.hash^n.own.current.hash))
	})
}

func (n *Node) addCandidate(c *census, id *idState) {
	if len(id.waiting) == 0 || id.lease != nil || id.unreadable != nil {
		return
	}
	own := n.rankOf(id.waiting[0])
	if own.Last {
		c.settlesAt = min(c.settlesAt, n.rankChangesAt(id.waiting[0]))
		return
	}
	if own.Spread && (isGone(id.heir) || !id.HeirRank.Outranks(own)) {
		c.candidates[id.holder] = append(c.candidates[id.holder], id)
	}
}

// fairShare returns how much of a difference this node evens out in one round. Other nodes act on
// the same counts, so it leaves the rest for later rounds.
func (n *Node) fairShare(difference int) int { return max(1, difference/(2*len(n.sessions.byKey))) }

// holders returns the nodes that hold candidates, in a fixed order.
func (c *census) holders() []*session {
	var holders []*session
	for holder := range c.candidates {
		holders = append(holders, holder)
	}
	slices.SortFunc(holders, func(a, b *session) int { return cmp.Compare(a.key, b.key) })
	return holders
}

func (id *idState) wasBusy() bool { return id.Busy == id.Token }

// replaceStalledMoves asks for other ids in place of those whose holder is busy with a run. If it
// was busy with all of them, the request stands, and the id moves when the run has ended.
func (n *Node) replaceStalledMoves(c *census) {
	mayReplace := func(busy, id *idState) bool {
		candidate := n.candidate(id.waiting[0])
		return !id.wasBusy() && id.HolderRank.Probation == busy.HolderRank.Probation &&
			candidate.MayShare(id.HolderRank, candidate.Rank(n.now)) && n.now >= candidate.SharesAt(n.spreading.nodesChangedAt, n.flaps())
	}

	n.sortCandidates(c.stalled)
	for _, busy := range c.stalled {
		others := c.candidates[busy.holder]
		n.sortCandidates(others)
		i := slices.IndexFunc(others, func(id *idState) bool { return mayReplace(busy, id) })
		if i < 0 || n.candidate(busy.waiting[0]).MayPreempt(busy.HolderRank) {
			continue
		}

		n.claimAsHeir(busy, false)
		n.claimAsHeir(others[i], true)
		c.candidates[busy.holder] = slices.Delete(others, i, i+1)
	}
}

// requestMoves asks the nodes with the most ids for some of them. It returns when a move that is
// not allowed yet will be.
func (n *Node) requestMoves(c *census) (next Instant) {
	// After an outage, this node may have fewer only because it is the last to get its ids back.
	if c.awaitsFree {
		return n.now.Add(lateHolderWait)
	}

	next = Never
	failed, fallsAt := n.failedMoves.Load(n.now)
	if failed > 0 {
		next = fallsAt
	}
	holders := c.holders()
	unseen := map[*session]int{} // by holder, the index of its next candidate

	for budget := -1; budget != 0 && c.incoming < maxMoves && len(holders) > 0; {
		holder := slices.MaxFunc(holders, func(a, b *session) int { return cmp.Compare(c.load[a].Total, c.load[b].Total) })
		if !placement.IsUneven(c.load[holder].Total - c.load[n.own.current].Total) {
			break
		}
		late := !n.sessions.isResponsive(holder, n.now)
		if late {
			next = min(next, n.now.Add(lateHolderWait))
		}
		if late || unseen[holder] == len(c.candidates[holder]) {
			holders = slices.DeleteFunc(holders, func(s *session) bool { return s == holder })
			continue
		}

		if unseen[holder] == 0 {
			n.sortCandidates(c.candidates[holder])
		}
		id := c.candidates[holder][unseen[holder]]
		unseen[holder]++
		surplus := placement.Surplus(id.HolderRank, c.load[holder], c.load[n.own.current], failed)
		if !placement.IsUneven(surplus) {
			continue
		}
		candidate := n.candidate(id.waiting[0])
		if !candidate.MayShare(id.HolderRank, candidate.Rank(n.now)) { // addCandidate has compared it with the heir
			continue
		}
		if at := candidate.SharesAt(n.spreading.nodesChangedAt, n.flaps()); n.now < at {
			next = min(next, at)
			continue
		}

		if budget < 0 {
			budget = n.fairShare(surplus)
		}
		budget--
		c.count(id, holder, n.own.current)
		c.heirs[[2]*session{holder, id.heir}]--
		c.incoming++
		n.claimAsHeir(id, true)
	}
	return next
}

// balanceHeirs replaces heirs that would end up with at least two more ids than this node, if the
// holder died.
func (n *Node) balanceHeirs(c *census) {
	left := maxNewHeirs
	for _, holder := range c.holders() {
		after := func(heir *session) int { return c.load[heir].Total + c.heirs[[2]*session{holder, heir}] }
		uneven := false
		for _, heir := range n.sessions.byKey {
			uneven = uneven || !heir.Ended && c.heirs[[2]*session{holder, heir}] > 0 && placement.IsUneven(after(heir)-after(n.own.current))
		}
		if !uneven || left == 0 {
			continue
		}

		n.sortCandidates(c.candidates[holder])
		budget := -1
		for _, id := range c.candidates[holder] {
			if budget == 0 || left == 0 {
				break
			}
			if isGone(id.heir) || !placement.IsUneven(after(id.heir)-after(n.own.current)) || id.isBeingWritten(n.now) {
				continue
			}

			if budget < 0 {
				budget = n.fairShare(after(id.heir) - after(n.own.current))
			}
			budget--
			left--
			c.heirs[[2]*session{holder, id.heir}]--
			c.heirs[[2]*session{holder, n.own.current}]++
			n.claimAsHeir(id, false)
		}
	}
}

// claimAsHeir writes this node as the heir of an id, and may ask for a move.
func (n *Node) claimAsHeir(id *idState, move bool) {
	value := n.withOwnHeir(id)
	if move {
		value.askForPlacementMove()
	}
	n.agenda.schedule(id, n.writeID(id, n.now, value))
}

// loadTurn returns how long this node leaves a free spread id without an heir to nodes that hold
// clearly fewer. Among nodes with about the same count the usual turns decide, which spreads a
// burst of new ids at once. The counts are those of the moment at which the id became free.
func (n *Node) loadTurn(id *idState) time.Duration {
	if id.loadTurnKnown {
		return id.loadTurn
	}
	var wait time.Duration
	for _, s := range n.sessions.byKey {
		if !s.Ended && s.spreadHeld*11 < n.own.current.spreadHeld*10 {
			wait += maxTurnWait
		}
	}
	id.loadTurn = min(wait, 4*maxTurnWait)
	id.loadTurnKnown = true
	return id.loadTurn
}

// mix scatters the bits of a hash.
func mix(h uint64) uint64 {
	h = (h ^ h>>31) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}
