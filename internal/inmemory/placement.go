package inmemory

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/placement"
)

// reviewDelay collects a burst of changes into one review, which visits every id.
const reviewDelay = 10 * time.Millisecond

// instant is a time in nanoseconds since the Unix epoch, as package placement takes it.
type instant int64

func instantOf(t time.Time) instant { return instant(t.UnixNano()) }

// placer is the state of the reviews, which ask for the moves of preemption and spreading.
type placer struct {
	wanted         bool // a claim has asked for one of them
	nodesChangedAt time.Time
	timer          *time.Timer // of the next review
	dueAt          time.Time   // zero if no review is scheduled
}

// ProcessStart returns the time that highlander.WithPriorityNewest uses for this node. It grows by
// at least a millisecond from node to node, even if no time has passed.
func (n *node) ProcessStart() time.Time { return n.processStart }

func (c *Cluster) nextProcessStart() time.Time {
	start := time.Now()
	if len(c.nodes) > 0 {
		if earliest := c.nodes[len(c.nodes)-1].processStart.Add(time.Millisecond); start.Before(earliest) {
			return earliest
		}
	}
	return start
}

// nextInLine returns the claim that gets the id next. waiting is not empty, and has the oldest first.
func nextInLine(waiting []*claim) *claim {
	return bestOf(waiting, func(n *node) int { return n.load.Total })
}

func bestOf(waiting []*claim, load func(*node) int) *claim {
	best := waiting[0]
	for _, cl := range waiting[1:] {
		if cl.outranks(best, load) {
			best = cl
		}
	}
	return best
}

func (cl *claim) outranks(other *claim, load func(*node) int) bool {
	if cl.chosen != other.chosen {
		return cl.chosen
	}
	return placement.Compare(cl.rank(), other.rank(), load(cl.node), load(other.node)) < 0
}

// candidate returns a waiting claim as the policy sees it.
func (cl *claim) candidate() placement.Candidate[instant] {
	return placement.Candidate[instant]{
		Placement:    cl.opts.Placement,
		WaitingSince: instantOf(cl.queuedAt),
		ArrivedAt:    instantOf(cl.node.since),
		Inherited:    cl.inherited,
	}
}

func (cl *claim) rank() placement.Rank { return cl.candidate().Rank(instantOf(time.Now())) }

func (cl *claim) holderRank() placement.Rank {
	return placement.HolderRank(cl.opts.Placement, cl.onProbation)
}

// spreadLoad returns what a claim that has not ended adds to the load of its node.
func (cl *claim) spreadLoad() placement.Load {
	if cl.token == 0 || cl.isFinished() {
		return placement.Load{}
	}
	return placement.LoadOf(cl.holderRank())
}

// change applies a change to a claim that has not ended, and updates the load of its node.
func (cl *claim) change(apply func()) {
	cl.node.load.Remove(cl.spreadLoad())
	apply()
	cl.node.load.Add(cl.spreadLoad())
}

// inheritDemotions has waiting claims go last after failures of earlier nodes of their name.
func (c *Cluster) inheritDemotions(id string) {
	for _, cl := range c.claims[id] {
		r := c.records[id][c.sides[cl.node.base]]
		if cl.token != 0 || r == nil {
			continue
		}
		if until := placement.InheritedDemotion(cl.opts.Placement, cl.node.name, cl.node.since, r.history); !until.IsZero() {
			cl.inherited = max(cl.inherited, instantOf(until))
		}
	}
}

// Pin implements [hooks.Lease].
func (cl *claim) Pin() bool {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	cl.pinned = !cl.askedToMove
	return cl.pinned
}

// Unpin implements [hooks.Lease].
func (cl *claim) Unpin() {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	cl.pinned = false
	cl.node.cluster.reviewPlacement()
}

// moveTo puts next at the head of the queue, and asks the holder to release its lease.
func (cl *claim) moveTo(next *claim) {
	_, waiting := cl.node.seen(cl.id)
	for _, other := range waiting {
		other.chosen = other == next
	}
	c := cl.node.cluster
	others := slices.DeleteFunc(c.claims[cl.id], func(other *claim) bool { return other == next })
	c.claims[cl.id] = append([]*claim{next}, others...)
	cl.askedToMove = true
	if ask := cl.opts.OnMove; ask != nil {
		go ask()
	}
}

func (c *Cluster) nodesChanged() {
	c.placer.nodesChangedAt = time.Now()
	c.reviewPlacement()
}

func (c *Cluster) reviewPlacement() { c.reviewAt(time.Now().Add(reviewDelay)) }

// reviewAt schedules a review no later than at.
func (c *Cluster) reviewAt(at time.Time) {
	p := &c.placer
	if !p.wanted || !p.dueAt.IsZero() && !p.dueAt.After(at) {
		return
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.dueAt = at
	p.timer = time.AfterFunc(time.Until(at), c.review)
}

// review asks for the moves that are due.
func (c *Cluster) review() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.placer.dueAt = time.Time{}

	load := map[*node]*placement.Load{} // once the moves under way are done
	for _, n := range c.nodes {
		load[n] = new(placement.Load)
	}
	movable := map[*node][]*claim{}
	for _, id := range slices.Sorted(maps.Keys(c.claims)) {
		for _, holder := range slices.Clone(c.claims[id]) {
			if holder.token == 0 || holder.node.side() == alone || holder.isFinished() {
				continue
			}
			if holder.onProbation && c.isDue(instantOf(holder.countsFrom)) {
				holder.change(func() { holder.onProbation = false })
			}

			heir := c.preempt(holder)
			switch {
			case heir != nil && heir.chosen:
				load[heir.node].Add(holder.spreadLoad())
			case holder.holderRank().IsSpread():
				load[holder.node].Add(holder.spreadLoad())
				movable[holder.node] = append(movable[holder.node], holder)
			}
		}
	}
	c.spread(movable, load)
}

// isDue reports whether a time has come, and otherwise schedules a review for it.
func (c *Cluster) isDue(at instant) bool {
	if at > instantOf(time.Now()) {
		c.reviewAt(time.Unix(0, int64(at)))
		return false
	}
	return true
}

// preempt asks a holder to move if the next in line has a higher priority and has waited long
// enough. It returns the next in line, or nil.
func (c *Cluster) preempt(holder *claim) *claim {
	_, waiting := holder.node.seen(holder.id)
	if len(waiting) == 0 {
		return nil
	}
	for _, cl := range waiting {
		c.isDue(cl.candidate().LastUntil()) // another node may be next then
	}

	heir := nextInLine(waiting)
	candidate := heir.candidate()
	if !heir.chosen && !holder.pinned && candidate.MayPreempt(holder.holderRank()) && c.isDue(candidate.PreemptsAt()) {
		holder.moveTo(heir)
	}
	return heir
}

// spread moves ids, one by one, from the node with the most to a node with at least two fewer.
func (c *Cluster) spread(movable map[*node][]*claim, load map[*node]*placement.Load) {
	nodes := slices.Clone(c.nodes)
	for {
		nodes = slices.DeleteFunc(nodes, func(n *node) bool { return len(movable[n]) == 0 })
		if len(nodes) == 0 {
			return
		}
		from := slices.MaxFunc(nodes, func(a, b *node) int { return cmp.Compare(load[a].Total, load[b].Total) })
		holder := movable[from][0]
		movable[from] = movable[from][1:]

		takers := slices.DeleteFunc(c.takers(holder), func(cl *claim) bool {
			return !placement.IsUneven(placement.Surplus(holder.holderRank(), *load[from], *load[cl.node], cl.node.failedLoad()))
		})
		if len(takers) > 0 {
			heir := bestOf(takers, func(n *node) int { return load[n].Total })
			load[from].Remove(holder.spreadLoad())
			load[heir.node].Add(holder.spreadLoad())
			holder.moveTo(heir)
		}
	}
}

// failedLoad returns the count of the node's failed moves, and schedules a review for when it falls.
func (n *node) failedLoad() int {
	load, fallsAt := n.failedMoves.Load(instantOf(time.Now()))
	if load > 0 {
		n.cluster.isDue(fallsAt)
	}
	return load
}

// takers returns the waiting claims to which spreading may move an id now.
func (c *Cluster) takers(holder *claim) []*claim {
	_, waiting := holder.node.seen(holder.id)
	if len(waiting) == 0 || holder.pinned {
		return nil
	}

	next := nextInLine(waiting).rank()
	return slices.DeleteFunc(waiting, func(cl *claim) bool {
		candidate := cl.candidate()
		return !candidate.MayShare(holder.holderRank(), next) || !c.isDue(candidate.SharesAt(instantOf(c.placer.nodesChangedAt), 0))
	})
}
