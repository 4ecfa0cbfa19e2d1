package highlander

import (
	"context"
	"sync"

	"highlander/internal/base/nodename"
	"highlander/internal/hooks"
)

// localLeases has the leases of all singletons of this process.
var localLeases = leaseBook{holders: map[localID]int{}, watchers: map[localID]map[chan struct{}]bool{}, overruns: map[processID]int{}}

// leaseBook tells a singleton with [WithMaxWait] that another singleton of its node holds the id.
// Cluster.Lookup cannot tell that, because it also names this node when the waiting singleton itself
// is about to get the lease.
type leaseBook struct {
	mu       sync.Mutex
	holders  map[localID]int
	watchers map[localID]map[chan struct{}]bool // of ids without a holder
	overruns map[processID]int                  // how many abandoned children are still running
}

// localID is an id on one node.
type localID struct {
	node *hooks.Node
	id   string
}

func (l *life) localID() localID { return localID{hooks.NodeOf(l.cluster), l.spec.ID} }

// processID is an id in this process. It stays the same if the program opens its cluster again.
type processID struct {
	simulated *hooks.Node // nil unless the node stands for a process of its own
	host, id  string
}

func (s *Singleton) processID() processID {
	key := processID{host: nodename.Host(s.cluster.Node()), id: s.spec.ID}
	if node := hooks.NodeOf(s.cluster); node.IsSimulated {
		key.simulated = node
	}
	return key
}

func (b *leaseBook) markOverrun(id processID, delta int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.overruns[id] += delta; b.overruns[id] == 0 {
		delete(b.overruns, id)
	}
}

func (b *leaseBook) hasOverrun(id processID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.overruns[id] > 0
}

func (b *leaseBook) add(id localID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holders[id]++
	for held := range b.watchers[id] {
		close(held)
	}
	delete(b.watchers, id)
}

func (b *leaseBook) remove(id localID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.holders[id]--; b.holders[id] <= 0 {
		delete(b.holders, id)
	}
}

// awaitHolder returns true as soon as a singleton holds id, or false when ctx ends.
func (b *leaseBook) awaitHolder(ctx context.Context, id localID) bool {
	held := b.watch(id)
	defer b.unwatch(id, held)
	select {
	case <-held:
		return true
	case <-ctx.Done():
		return false
	}
}

func (b *leaseBook) watch(id localID) (held chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	held = make(chan struct{})
	switch {
	case b.holders[id] > 0:
		close(held)
	case b.watchers[id] == nil:
		b.watchers[id] = map[chan struct{}]bool{held: true}
	default:
		b.watchers[id][held] = true
	}
	return held
}

func (b *leaseBook) unwatch(id localID, held chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if delete(b.watchers[id], held); len(b.watchers[id]) == 0 {
		delete(b.watchers, id)
	}
}
