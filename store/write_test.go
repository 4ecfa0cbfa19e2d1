package store_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"highlander"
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
				err := lease.(highlander.Checkpointer).Save(b.Context(), []byte("tick"))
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
