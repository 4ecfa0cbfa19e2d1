// Package inmemory is the cluster behind the packages memory and highlandertest. Package memory uses one
// node, and package highlandertest has several nodes and the faults between them. Their documentation
// states what users may rely on.
//
// It starts no goroutine that lasts, and sets a timer only for placement and for Expire.
package inmemory

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// Cluster is a set of nodes that decide at once, under one lock. Nodes that reach each other have one
// holder for each id. Each side of a partition has its own holders, checkpoints and history.
type Cluster struct {
	pkg      string        // the public package, for errors
	minToken func() uint64 // returns the lowest token for a new lease

	mu     sync.Mutex
	nodes  []*node             // all that were ever started
	sides  map[string]int      // by the name of a node; those not in it are on side 0
	claims map[string][]*claim // by id, the oldest first
	tokens map[string]uint64   // the newest one of each id

	records map[string]map[int]*record // by id and side
	version uint64                     // of the newest record
	changed chan struct{}              // closed when a node or a claim changes; nil unless somebody waits
	placer  placer
}

// New returns a cluster without nodes.
func New() *Cluster {
	return &Cluster{
		pkg:      "highlandertest",
		minToken: func() uint64 { return 1 },
		claims:   map[string][]*claim{},
		tokens:   map[string]uint64{},
		records:  map[string]map[int]*record{},
	}
}

// Node returns the node of that name, and starts it if it is not running.
func (c *Cluster) Node(name string) highlander.Cluster {
	c.mu.Lock()
	defer c.mu.Unlock()
	starts := 1
	for _, n := range c.nodes {
		switch {
		case n.base != name:
		case n.runs():
			return n
		default:
			starts++
		}
	}
	n := &node{cluster: c, base: name, name: fmt.Sprintf("%s#%d", name, starts), since: time.Now(), processStart: c.nextProcessStart()}
	n.Link = hooks.LinkTo(&hooks.Node{Publish: n.publishHint, IsSimulated: true})
	c.nodes = append(c.nodes, n)
	c.nodesChanged()
	return n
}

// Partition cuts the network into sides, each a list of node names. Nodes that are in none of them form
// one more side. It replaces an earlier partition.
func (c *Cluster) Partition(sides ...[]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	named := map[string]int{}
	for i, names := range sides {
		for _, name := range names {
			if _, twice := named[name]; twice {
				panic(fmt.Sprintf("highlandertest: Partition: node %q is named twice", name))
			}
			named[name] = i + 1
		}
	}
	c.change(func() { c.sides = named })
}

// Crash ends a node as far as other nodes can see. The node itself notices nothing.
func (c *Cluster) Crash(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.running("Crash", name)
	c.change(func() { n.crashed = true })
}

// Freeze cuts a node off until Unfreeze, and blocks its calls.
func (c *Cluster) Freeze(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.running("Freeze", name)
	c.change(func() { n.frozen = true })
}

// Unfreeze wakes a frozen node.
func (c *Cluster) Unfreeze(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.running("Unfreeze", name)
	c.change(func() { n.frozen = false })
}

// Expire tells each holder of id that its lease is about to run out.
func (c *Cluster) Expire(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	holders := slices.DeleteFunc(slices.Clone(c.claims[id]), func(cl *claim) bool { return cl.token == 0 || cl.Err() != nil || cl.node.crashed })
	if len(holders) == 0 {
		panic(fmt.Sprintf("highlandertest: Expire: nobody holds %q", id))
	}
	for _, cl := range holders {
		cl.expire()
	}
}

// running returns the node that runs under a name. It panics if none does.
func (c *Cluster) running(method, name string) *node {
	for _, n := range c.nodes {
		if n.base == name && n.runs() {
			return n
		}
	}
	panic(fmt.Sprintf("highlandertest: %s: no node %q is running", method, name))
}

// change changes who reaches whom. Where two holders of an id meet, one stays.
func (c *Cluster) change(do func()) {
	sizes := map[int]int{} // by side
	for _, n := range c.nodes {
		if n.side() != alone {
			sizes[n.side()]++
		}
	}
	for _, n := range c.nodes {
		n.weight = sizes[n.side()]
	}
	before := c.sides
	do()
	c.nodesChanged()
	c.notify()
	for _, id := range slices.Sorted(maps.Keys(c.claims)) {
		stays := map[int]*claim{} // by side
		for _, cl := range c.claims[id] {
			if side := cl.node.side(); cl.token != 0 && (stays[side] == nil || cl.outweighs(stays[side])) {
				stays[side] = cl
			}
		}
		c.regroupRecords(id, before, stays)
		for _, cl := range slices.Clone(c.claims[id]) {
			switch side := cl.node.side(); {
			case cl.token == 0 || side == alone:
			case cl != stays[side] || cl.record().usedBy > cl.token:
				cl.end(highlander.ErrConflict)
			case c.size(side) > cl.node.weight && cl.token < c.tokens[id]: // those it meets may have seen a higher token
				cl.token = c.nextToken(id)
			}
		}
		c.noteHolders(id)
		c.grant(id)
	}
}

// notify wakes the calls that wait for a change.
func (c *Cluster) notify() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// size returns how many nodes are on a side.
func (c *Cluster) size(side int) (size int) {
	for _, n := range c.nodes {
		if side != alone && n.side() == side {
			size++
		}
	}
	return size
}

// grant gives an id to the next in line on each side where nobody holds it.
func (c *Cluster) grant(id string) {
	c.inheritDemotions(id)
	held := map[int]bool{alone: true} // by side
	for _, cl := range c.claims[id] {
		held[cl.node.side()] = held[cl.node.side()] || cl.token != 0
	}
	for _, cl := range c.claims[id] {
		if side := cl.node.side(); !held[side] {
			held[side] = true
			_, waiting := cl.node.seen(id)
			nextInLine(waiting).win(c.nextToken(id))
		}
	}
	c.inheritDemotions(id) // a death enters the history with the next lease
	c.reviewPlacement()
}

func (c *Cluster) nextToken(id string) uint64 {
	c.tokens[id] = max(c.tokens[id]+1, c.minToken())
	return c.tokens[id]
}
