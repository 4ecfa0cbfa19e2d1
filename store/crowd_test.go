package store_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/hooks"
	"highlander/store"
)

// observedStore notes whether a watch has reported all records, and whether its node was resting then.
type observedStore struct {
	store.Store
	connected, resting atomic.Bool
}

func (s *observedStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	defer s.connected.Store(false)
	return s.Store.Watch(ctx, func(changes store.Changes) {
		s.connected.Store(true)
		s.resting.Store(hooks.IsResting(ctx))
		tell(changes)
	})
}

func TestRestingNodesReconnectLastUnlessTheyAreAsked(t *testing.T) {
	inBubble(t, func(b *bubble) {
		holder := b.node("holder")
		b.acquire(holder, "id")
		standbys := map[*store.Cluster]*observedStore{}
		for i := range 100 {
			s := &observedStore{Store: b.server.Open()}
			node := b.nodeWith(fmt.Sprint("n", i), s)
			if _, err := node.Holders(b.Context()); err != nil {
				b.Fatal(err)
			}
			hooks.NodeOf(node).Publish("idle")
			standbys[node] = s
		}
		time.Sleep(5 * time.Second)

		b.server.Refuse(errors.New("the server restarts"))()
		synctest.Sleep(100 * time.Millisecond)
		waiting := 0
		for node, s := range standbys {
			if !s.resting.Load() {
				b.Errorf("the store of %s does not know that it rests", node.Node())
			}
			if s.connected.Load() {
				continue
			}
			waiting++
			askedAt := time.Now()
			if _, err := node.Lookup(b.Context(), "id"); err != nil || time.Since(askedAt) > 0 {
				b.Errorf("a lookup takes %v, and returns %v", time.Since(askedAt), err)
			}
		}
		if waiting < len(standbys)/2 {
			b.Errorf("only %d resting nodes have waited to reconnect", waiting)
		}
	})
}
