package highlandertest

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// spreadQuietTime is how long the set of nodes must have been stable before ids are spread.
	spreadQuietTime = 10 * time.Second

	// reviewDelay collects a burst of changes into one review, which visits every id.
	reviewDelay = 10 * time.Millisecond
)

// placer is the state of the reviews, which ask for the moves of preemption and spreading.
type placer struct {
	wanted         bool // a claim has asked for one of them
	nodesChangedAt time.Time
	timer          *time.Timer // of the next review
	dueAt          time.Time   // zero if no review is scheduled
}

// SpreadQuietTime implements highlander.Placer.
func (*node) SpreadQuietTime() time.Duration { return spreadQuietTime }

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
	return bestOf(waiting, func(n *node) int { return n.load })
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
	own, others := cl.opts.Placement, other.opts.Placement
	if cl.chosen != other.chosen {
		return cl.chosen
	}
	if cl.goesLast() != other.goesLast() {
		return other.goesLast()
	}
	if own.Priority != others.Priority {
		return own.Priority > others.Priority
	}
	return own.Spread && others.Spread && load(cl.node) < load(other.node)
}

func (cl *claim) goesLastUntil() time.Time { return cl.queuedAt.Add(cl.opts.Placement.GoLastFor) }

func (cl *claim) goesLast() bool { return time.Now().Before(cl.goesLastUntil()) }

// moveTo puts next at the head of the queue, and asks the holder to release its lease.
func (cl *claim) moveTo(next *claim) {
	_, waiting := cl.node.seen(cl.id)
	for _, other := range waiting {
		other.chosen = other == next
	}
	c := cl.node.cluster
	others := slices.DeleteFunc(c.claims[cl.id], func(other *claim) bool { return other == next })
	c.claims[cl.id] = append([]*claim{next}, others...)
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

	load := map[*node]int{} // once the moves under way are done
	movable := map[*node][]*claim{}
	for _, id := range slices.Sorted(maps.Keys(c.claims)) {
		for _, holder := range slices.Clone(c.claims[id]) {
			if holder.token == 0 || holder.node.side() == alone || holder.isFinished() {
				continue
			}
			heir := c.preempt(holder)
			switch {
			case !holder.opts.Placement.Spread:
			case heir != nil && heir.chosen:
				load[heir.node]++
			default:
				load[holder.node]++
				movable[holder.node] = append(movable[holder.node], holder)
			}
		}
	}
	c.spread(movable, load)
}

// preempt asks a holder to move if the next in line has a higher priority and has waited long
// enough. It returns the next in line, or nil.
func (c *Cluster) preempt(holder *claim) *claim {
	_, waiting := holder.node.seen(holder.id)
	if len(waiting) == 0 {
		return nil
	}
	for _, cl := range waiting {
		if cl.goesLast() {
			c.reviewAt(cl.goesLastUntil())
		}
	}

	heir := nextInLine(waiting)
	placement := heir.opts.Placement
	if heir.chosen || placement.PreemptAfter == 0 || placement.Priority <= holder.opts.Placement.Priority {
		return heir
	}
	if at := heir.goesLastUntil().Add(placement.PreemptAfter); time.Now().Before(at) {
		c.reviewAt(at)
	} else {
		holder.moveTo(heir)
	}
	return heir
}

// spread moves ids, one by one, from the node with the most to a node with at least two fewer.
func (c *Cluster) spread(movable map[*node][]*claim, load map[*node]int) {
	if quietAt := c.placer.nodesChangedAt.Add(spreadQuietTime); len(movable) > 0 && time.Now().Before(quietAt) {
		c.reviewAt(quietAt)
		return
	}

	nodes := slices.Clone(c.nodes)
	for {
		nodes = slices.DeleteFunc(nodes, func(n *node) bool { return len(movable[n]) == 0 })
		if len(nodes) == 0 {
			return
		}
		from := slices.MaxFunc(nodes, func(a, b *node) int { return cmp.Compare(load[a], load[b]) })
		holder := movable[from][0]
		movable[from] = movable[from][1:]

		_, waiting := from.seen(holder.id)
		if len(waiting) == 0 {
			continue
		}
		heir := bestOf(waiting, func(n *node) int { return load[n] })
		placement := heir.opts.Placement
		if placement.Spread && !heir.goesLast() && placement.Priority >= holder.opts.Placement.Priority && load[from]-load[heir.node] >= 2 {
			load[from]--
			load[heir.node]++
			holder.moveTo(heir)
		}
	}
}
