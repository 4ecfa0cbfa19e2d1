package store_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander/store"
)

// serialStore commits one write at a time, in half a second.
type serialStore struct {
	store.Store
	turn chan struct{}
}

func (s serialStore) Swap(ctx context.Context, records ...store.Record) error {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.turn }()
	time.Sleep(500 * time.Millisecond)
	return s.Store.Swap(ctx, records...)
}

func TestOnlyARenewalStartsBesideAnotherWrite(t *testing.T) {
	inBubble(t, func(b *bubble) {
		s := &meteredStore{Store: serialStore{b.server.Open(), make(chan struct{}, 1)}}
		node := b.nodeWith("holder", s)
		var saves sync.WaitGroup
		defer saves.Wait()
		due := time.Now().Add(time.Minute)
		for i := range 25 {
			lease := b.acquire(node, fmt.Sprint("job-", i))
			saves.Go(func() {
				time.Sleep(time.Until(due) + time.Duration(i)*time.Millisecond)
				err := lease.Save(b.Context(), []byte("tick"))
				if took := time.Since(due); err != nil || took > 2*time.Second {
					b.Errorf("save %d takes %v, and returns %v", i, took, err)
				}
			})
		}

		time.Sleep(time.Until(due))
		if _, most := s.measure(5 * time.Second); most > 2 {
			b.Errorf("%d writes run at once", most)
		}
	})
}

// unevenStore takes one and 1.8 seconds in turn for a write.
type unevenStore struct {
	store.Store
	writes, watches atomic.Int64
}

func (s *unevenStore) Swap(ctx context.Context, records ...store.Record) error {
	time.Sleep(time.Second + time.Duration(s.writes.Add(1)%2)*800*time.Millisecond)
	return s.Store.Swap(ctx, records...)
}

func (s *unevenStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	s.watches.Add(1)
	return s.Store.Watch(ctx, tell)
}

func TestUnevenLatencyDoesNotRestartTheWatch(t *testing.T) {
	inBubble(t, func(b *bubble) {
		s := &unevenStore{Store: b.server.Open()}
		b.acquire(b.nodeWith("holder", s), "id")
		time.Sleep(10 * time.Second)
		s.watches.Store(0)
		time.Sleep(time.Minute)
		if n := s.watches.Load(); n > 0 {
			b.Errorf("the watch is restarted %d times in a minute", n)
		}
	})
}
