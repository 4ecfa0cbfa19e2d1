package inmemory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// alone is the side of a node that reaches nobody: it is frozen or has ended.
const alone = -1

// node is one process of the cluster. Its fields are guarded by cluster.mu.
type node struct {
	cluster *Cluster
	base    string // the name the test gave it
	name    string // unique per start

	since        time.Time
	processStart time.Time
	hint         string

	hooks.Link // has its own lock, and sets hint

	frozen  bool
	crashed bool
	closed  bool
	weight  int            // how many nodes its side had before the last change
	load    placement.Load // how many ids with Placement.Spread it holds

	failedMoves placement.FailedMoves[instant]
}

// runs says whether the node was neither crashed nor closed.
func (n *node) runs() bool { return !n.crashed && !n.closed }

// side returns the side that the node is on. Nodes on the same side reach each other.
func (n *node) side() int {
	if n.frozen || !n.runs() {
		return alone
	}
	return n.cluster.sides[n.base]
}

// Node returns the unique name.
func (n *node) Node() string { return n.name }

// Acquire waits in the queue of id. If ctx has ended, it does not return the lease, even if
// that was granted, so that tests have the same result each time. On a crashed node it waits for ever.
func (n *node) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	if err := cmp.Or(highlander.ValidateID(id), opts.Validate()); err != nil {
		return nil, fmt.Errorf("%s: acquire: %w", n.cluster.pkg, err)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	c, cl := n.cluster, &claim{Ending: hooks.NewEnding(), node: n, id: id, opts: opts, granted: make(chan struct{}), queuedAt: time.Now()}
	c.mu.Lock()
	if !n.closed {
		c.claims[id] = append(c.claims[id], cl)
		c.placer.wanted = c.placer.wanted || opts.Placement.Spread || opts.Placement.PreemptAfter > 0
		c.grant(id)
		c.mu.Unlock()
		select {
		case <-cl.granted:
		case <-cl.Done():
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	switch {
	case n.closed:
		return nil, highlander.ErrClosed
	case ctx.Err() != nil:
		cl.quit()
		return nil, context.Cause(ctx)
	}
	return cl, nil
}

// seen returns the holder of id and those that wait, as far as this node reaches them.
func (n *node) seen(id string) (holder *claim, waiting []*claim) {
	for _, cl := range n.cluster.claims[id] {
		switch {
		case cl.node != n && (n.side() == alone || cl.node.side() != n.side()):
		case cl.token != 0:
			holder = cl
		default:
			waiting = append(waiting, cl)
		}
	}
	return holder, waiting
}

// lookup returns the holder of id as Lookup shows it.
func (n *node) lookup(id string) (highlander.Holder, error) {
	cl, waiting := n.seen(id)
	if cl == nil {
		return highlander.Holder{}, highlander.ErrNotHeld
	}
	holder := highlander.Holder{ID: id, Node: cl.node.name, Meta: cl.opts.Meta, Token: cl.token, Since: cl.since}
	if len(waiting) > 0 {
		holder.Next = nextInLine(waiting).node.name
	}
	return holder, nil
}

// Lookup tells what this node knows of id.
func (n *node) Lookup(ctx context.Context, id string) (highlander.Holder, error) {
	if err := highlander.ValidateID(id); err != nil {
		return highlander.Holder{}, fmt.Errorf("%s: lookup: %w", n.cluster.pkg, err)
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if err := n.usable(ctx); err != nil {
		return highlander.Holder{}, err
	}
	return n.lookup(id)
}

// Holders tells what this node knows of all ids.
func (n *node) Holders(ctx context.Context) (holders []highlander.Holder, err error) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if err := n.usable(ctx); err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(n.cluster.claims)) {
		if holder, err := n.lookup(id); err == nil && !hooks.IsHidden(id) {
			holders = append(holders, holder)
		}
	}
	return holders, nil
}

// Members implements highlander.Cluster.
func (n *node) Members(ctx context.Context) ([]highlander.Member, error) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if err := n.usable(ctx); err != nil {
		return nil, err
	}
	members := n.members()
	for i := range members {
		members[i].Hint = "" // only a report has it
	}
	return members, nil
}

func (n *node) publishHint(text string) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.hint = text
}

// members returns this node and those that it reaches, sorted by name.
func (n *node) members() (members []highlander.Member) {
	for _, other := range n.cluster.nodes {
		if other == n || n.side() != alone && other.side() == n.side() {
			members = append(members, highlander.Member{Node: other.name, Since: other.since, Hint: other.hint})
		}
	}
	slices.SortFunc(members, func(a, b highlander.Member) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

// Move asks the holder of id to let another node have it: the one that is named, or, with
// an empty name, the next in line.
func (n *node) Move(ctx context.Context, id, to string) error {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := n.usable(ctx); err != nil {
		return err
	}
	holder, waiting := n.seen(id)
	if holder == nil {
		return highlander.ErrNotHeld
	}
	waiting = slices.DeleteFunc(waiting, func(cl *claim) bool {
		return cl.node == holder.node || to != "" && to != cl.node.name && to != cl.node.base
	})
	if len(waiting) == 0 {
		return fmt.Errorf("%s: move: no such node waits for %q", n.cluster.pkg, id)
	}
	holder.moveTo(nextInLine(waiting))
	return nil
}

// Send implements highlander.Cluster.
func (n *node) Send(ctx context.Context, id, message string) error {
	if err := cmp.Or(highlander.ValidateID(id), hooks.ValidateMessage(message)); err != nil {
		return fmt.Errorf("%s: send: %w", n.cluster.pkg, err)
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if err := n.usable(ctx); err != nil {
		return err
	}
	holder, _ := n.seen(id)
	if holder == nil {
		return highlander.ErrNotHeld
	}
	select {
	case holder.messages <- message:
	default:
	}
	return nil
}

// usable returns an error if this node cannot answer, or ctx has ended.
func (n *node) usable(ctx context.Context) error {
	if !n.runs() {
		return highlander.ErrClosed
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// Close ends the leases and waiting Acquires of this node, and takes it out of the cluster.
func (n *node) Close() error {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.closed {
		return nil
	}
	var own []*claim
	for _, id := range slices.Sorted(maps.Keys(c.claims)) {
		for _, cl := range c.claims[id] {
			if cl.node == n {
				cl.recordRelease()
				own = append(own, cl)
			}
		}
	}
	c.change(func() { n.closed = true })
	for _, cl := range own {
		cl.end(highlander.ErrClosed)
	}
	return nil
}
