package store_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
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

	hangsUntil atomic.Int64 // Unix nanoseconds before which no write is stored

	suspectedAtWrite atomic.Bool // Stall.SuspectsFailOver when the last write began
}

func (s *listeningStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	s.watchCtx.Store(&ctx)
	return s.Store.Watch(ctx, tell)
}

func (s *listeningStore) Swap(ctx context.Context, records ...store.Record) error {
	s.suspectedAtWrite.Store(hooks.StallOf(ctx).SuspectsFailOver)
	if s.dropsWrites.Load() {
		return nil
	}
	if delay := time.Duration(s.nextDelay.Swap(0)); delay > 0 && !retry.Sleep(ctx, delay) {
		return ctx.Err()
	}
	time.Sleep(time.Until(time.Unix(0, s.hangsUntil.Load())))
	return s.Store.Swap(ctx, records...)
}

func (s *listeningStore) stall() hooks.Stall { return hooks.StallOf(*s.watchCtx.Load()) }

func (b *bubble) listeningNode(name string) (*store.Cluster, *listeningStore) {
	return b.listeningNodeWithTTL(name, store.DefaultTTL)
}

func (b *bubble) listeningNodeWithTTL(name string, ttl time.Duration) (*store.Cluster, *listeningStore) {
	s := &listeningStore{Store: b.server.Open()}
	c, err := store.New(s, store.Options{Name: name, TTL: ttl, Clock: b.clock, Logger: b.logger})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	return c, s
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
				if got := s.stall().SuspectsFailOver; got != tt.want {
					b.Errorf("%s: SuspectsFailOver = %t while its session is %s", name, got, session)
				}
			}

			peerStore.dropsWrites.Store(false)
			time.Sleep(3 * time.Second)
			if s.stall().SuspectsFailOver {
				b.Errorf("%s: the peer is still missed after its return", name)
			}
		})
	}
}

func TestHolderLooksForRestingNodesAfterAStall(t *testing.T) {
	for standbys, want := range map[int]bool{2: false, 24: true} {
		inBubble(t, func(b *bubble) {
			holder, s := b.listeningNode("holder")
			b.acquire(holder, "id")
			for i := range standbys {
				node, _ := b.listeningNode(fmt.Sprint("n", i))
				node.SetHint("idle")
			}
			time.Sleep(time.Minute)
			resume := b.server.Refuse(errors.New("no replicas"))
			time.Sleep(5 * time.Second)
			resume()

			time.Sleep(10 * time.Second)
			if got := s.stall().SuspectsFailOver; got != want {
				b.Errorf("beside %d standbys: SuspectsFailOver = %t", standbys, got)
			}
			time.Sleep(5 * time.Second)
			if s.stall().SuspectsFailOver {
				b.Errorf("beside %d standbys: the suspicion outlasts a TTL", standbys)
			}
		})
	}
}

// The standby has no time-out and no slow write, like a node that rests during a stall and then becomes the heir.
func TestStandbyMissesASilentHolderBeforeItsNextRenewal(t *testing.T) {
	for _, ttl := range []time.Duration{store.DefaultTTL, 5 * time.Minute} {
		inBubble(t, func(b *bubble) {
			holder, holderStore := b.listeningNodeWithTTL("holder", ttl)
			b.acquire(holder, "id")
			standby, s := b.listeningNodeWithTTL("standby", ttl)
			standby.SetHint("idle")
			time.Sleep(ttl)
			holderStore.dropsWrites.Store(true)
			time.Sleep(ttl / 2)
			holderStore.dropsWrites.Store(false)

			go func() { _, _ = standby.Acquire(b.Context(), "id", highlander.AcquireOptions{}) }()
			time.Sleep(ttl / 2)
			holderStore.dropsWrites.Store(true)
			time.Sleep(ttl/3 + ttl/4)
			if !s.suspectedAtWrite.Load() {
				b.Errorf("with a TTL of %v, the standby has renewed without looking for the holder", ttl)
			}
		})
	}
}

func TestHeirLooksForAHolderThatAloneHasNoticedAStall(t *testing.T) {
	for stall, want := range map[time.Duration]bool{0: false, 2900 * time.Millisecond: true} {
		inBubble(t, func(b *bubble) {
			holder, holderStore := b.listeningNode("holder")
			b.acquire(holder, "id")
			heir, s := b.listeningNode("heir")
			go func() { _, _ = heir.Acquire(b.Context(), "id", highlander.AcquireOptions{}) }()
			time.Sleep(time.Minute)

			holderStore.hangsUntil.Store(time.Now().Add(stall).UnixNano())
			time.Sleep(stall)
			holderStore.dropsWrites.Store(true)
			time.Sleep(8 * time.Second)
			if got := s.stall().SuspectsFailOver; got != want {
				b.Errorf("after a stall of %v: SuspectsFailOver = %t", stall, got)
			}
		})
	}
}

// switchingStore ends each watch after a few seconds, as a store does while it looks for a new primary.
type switchingStore struct {
	store.Store
	watchErr error
	isSteady atomic.Bool // according to the last renewal
}

func (s *switchingStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	_ = s.Store.Watch(ctx, tell) // it ends with ctx
	return s.watchErr
}

func (s *switchingStore) Swap(ctx context.Context, records ...store.Record) error {
	s.isSteady.Store(strings.Contains(records[0].Value, `"steady"`))
	return s.Store.Swap(ctx, records...)
}

// A sick host makes the others look for it, and they must still be witnesses of its outages.
func TestOnlyAFailedWatchEndsASteadyConnection(t *testing.T) {
	for _, err := range []error{nil, errors.New("connection reset")} {
		inBubble(t, func(b *bubble) {
			s := &switchingStore{Store: b.server.Open(), watchErr: err}
			b.nodeWith("a", s).SetHint("idle")
			time.Sleep(time.Minute)
			if got := s.isSteady.Load(); got != (err == nil) {
				b.Errorf("each watch returns %v; steady: %t", err, got)
			}
		})
	}
}
