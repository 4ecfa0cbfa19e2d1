package store_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/store"
)

// listeningStore notes what its node tells it through the context.
type listeningStore struct {
	store.Store
	watchCtx    atomic.Pointer[context.Context]
	dropsWrites atomic.Bool
	nextDelay   atomic.Int64 // of one write, as a time.Duration
}

func (s *listeningStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	s.watchCtx.Store(&ctx)
	return s.Store.Watch(ctx, tell)
}

func (s *listeningStore) Swap(ctx context.Context, records ...store.Record) error {
	if s.dropsWrites.Load() {
		return nil
	}
	if delay := time.Duration(s.nextDelay.Swap(0)); delay > 0 && !retry.Sleep(ctx, delay) {
		return ctx.Err()
	}
	return s.Store.Swap(ctx, records...)
}

func (s *listeningStore) stall() hooks.Stall { return hooks.StallOf(*s.watchCtx.Load()) }

func (b *bubble) listeningNode(name string) (*store.Cluster, *listeningStore) {
	s := &listeningStore{Store: b.server.Open()}
	return b.nodeWith(name, s), s
}

func TestStoreIsToldOfTheStartAndTheEndOfAStall(t *testing.T) {
	inBubble(t, func(b *bubble) {
		node, s := b.listeningNode("a")
		b.acquire(node, "id")
		time.Sleep(time.Minute)
		if stall := s.stall(); stall != (hooks.Stall{AreWritesFast: true}) {
			b.Errorf("without a fault: %+v", stall)
		}

		for _, drops := range []bool{true, false} {
			s.dropsWrites.Store(drops)
			changedAt := time.Now()
			time.Sleep(5 * time.Second)
			if s.stall().At.Before(changedAt) {
				b.Errorf("no stall is reported after dropsWrites became %t", drops)
			}
		}
	})
}

func TestStoreIsToldOfTheEndOfAStallThatItHasReported(t *testing.T) {
	inBubble(t, func(b *bubble) {
		node, s := b.listeningNode("a")
		b.acquire(node, "id")
		resume := b.server.Refuse(servererr.Mark(errors.New("timeout"), servererr.Slow))
		time.Sleep(time.Second) // too short for the watch to time out
		resume()
		resumedAt := time.Now()
		time.Sleep(3 * time.Second)
		if s.stall().At.Before(resumedAt) {
			b.Errorf("got %+v, want a stall after %v", s.stall(), resumedAt)
		}
	})
}

func TestLockExplainsTheSilenceOfTheHolders(t *testing.T) {
	for cause, want := range map[servererr.Cause]bool{servererr.Locked: false, servererr.Slow: true} {
		inBubble(t, func(b *bubble) {
			node, s := b.listeningNode("a")
			b.acquire(node, "id")
			defer b.server.Refuse(servererr.Mark(errors.New("timeout"), cause))()
			time.Sleep(10 * time.Second)
			if stall := s.stall(); stall.AreHoldersSilent != want {
				b.Errorf("%s: got %+v", cause, stall)
			}
		})
	}
}

func TestRestingNodeNoticesThatTheHoldersHaveLeft(t *testing.T) {
	for _, hasReleased := range []bool{false, true} {
		inBubble(t, func(b *bubble) {
			holder, holderStore := b.listeningNode("holder")
			lease := b.acquire(holder, "id")
			var node *store.Cluster
			var s *listeningStore
			for i := range 24 {
				node, s = b.listeningNode(fmt.Sprint("n", i))
				node.SetHint("idle")
			}
			time.Sleep(time.Minute)
			if stall := s.stall(); stall != (hooks.Stall{AreWritesFast: true}) {
				b.Errorf("without a fault: %+v", stall)
			}

			if hasReleased {
				_ = lease.Release(b.Context()) // a failure would count as a stall
			}
			holderStore.dropsWrites.Store(true)
			for i := range 8 { // resting nodes renew so rarely that the watch could time out
				node.SetHint(hooks.Hint(fmt.Sprint("idle ", i)))
				time.Sleep(time.Second)
			}
			if stall := s.stall(); !stall.AreHoldersSilent || stall.At.IsZero() != hasReleased {
				b.Errorf("released: %t; got %+v", hasReleased, stall)
			}
		})
	}
}

func TestPeerIsMissedOnlyAfterAStall(t *testing.T) {
	for name, tt := range map[string]struct {
		delay                time.Duration
		stalls, closes, want bool
	}{
		"it falls silent after a slow write": {delay: time.Second, want: true},
		"it falls silent after a stall":      {stalls: true, want: true},
		"it closes after a stall":            {stalls: true, closes: true},
		"it just falls silent":               {},
	} {
		inBubble(t, func(b *bubble) {
			node, s := b.listeningNode("a")
			b.acquire(node, "id")
			peer, peerStore := b.listeningNode("b")
			peer.SetHint("idle")
			s.nextDelay.Store(int64(tt.delay))
			s.dropsWrites.Store(tt.stalls)
			time.Sleep(6 * time.Second)
			s.dropsWrites.Store(false)

			if tt.closes {
				if err := peer.Close(); err != nil {
					b.Error(err)
				}
			}
			peerStore.dropsWrites.Store(true)
			for _, session := range []string{"silent", "expired"} {
				time.Sleep(8 * time.Second)
				if got := s.stall().IsPeerMissing; got != tt.want {
					b.Errorf("%s: IsPeerMissing = %t while its session is %s", name, got, session)
				}
			}

			peerStore.dropsWrites.Store(false)
			time.Sleep(3 * time.Second)
			if s.stall().IsPeerMissing {
				b.Errorf("%s: the peer is still missed after its return", name)
			}
		})
	}
}
