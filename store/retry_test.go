package store_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/store"
)

// meteredStore counts the requests to a store, and can make its writes fail or hang.
type meteredStore struct {
	store.Store

	mu                 sync.Mutex
	fault              func(context.Context) error // in place of a Swap; may be nil
	requests           int
	swaps, mostAtATime int
}

func (s *meteredStore) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *meteredStore) Swap(ctx context.Context, records ...store.Record) error {
	var fault func(context.Context) error
	s.locked(func() {
		s.requests++
		s.swaps++
		s.mostAtATime, fault = max(s.mostAtATime, s.swaps), s.fault
	})
	defer s.locked(func() { s.swaps-- })
	if fault != nil {
		return fault(ctx)
	}
	return s.Store.Swap(ctx, records...)
}

func (s *meteredStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	s.locked(func() { s.requests++ })
	return s.Store.Watch(ctx, tell)
}

func (s *meteredStore) setFault(fault func(context.Context) error) {
	s.locked(func() { s.fault = fault })
}

// measure returns the number of requests in the time d, and the most writes at a time.
func (s *meteredStore) measure(d time.Duration) (requests, mostAtATime int) {
	s.locked(func() { s.requests, s.mostAtATime = 0, 0 })
	time.Sleep(d)
	s.locked(func() { requests, mostAtATime = s.requests, s.mostAtATime })
	return requests, mostAtATime
}

// withStandby runs a test with a node that waits for an id. recovery stops the holder, and returns
// how long the node takes to get the id.
func withStandby(t *testing.T, test func(b *bubble, s *meteredStore, recovery func() time.Duration)) {
	inBubble(t, func(b *bubble) {
		holder := b.node("holder")
		b.acquire(holder, "id")
		s := &meteredStore{Store: b.server.Open()}
		standby, err := store.New(s, store.Options{Clock: b.clock, Logger: b.logger})
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _ = standby.Close() }()

		acquired := make(chan error, 1)
		go func() {
			_, err := standby.Acquire(b.Context(), "id", highlander.AcquireOptions{})
			acquired <- err
		}()
		time.Sleep(time.Second)
		test(b, s, func() time.Duration {
			start := time.Now()
			if err := errors.Join(holder.Close(), <-acquired); err != nil {
				b.Error(err)
			}
			return time.Since(start)
		})
	})
}

func TestStandbyHasOneWriteWaitingForALock(t *testing.T) {
	withStandby(t, func(b *bubble, s *meteredStore, _ func() time.Duration) {
		s.setFault(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if _, most := s.measure(time.Minute); most != 1 {
			b.Errorf("%d writes wait at a time", most)
		}
		s.setFault(nil)
	})
}

func TestServerThatKeepsRefusingIsAskedRarely(t *testing.T) {
	refusals := map[string]func(*bubble, *meteredStore) (end func()){
		"writes": func(_ *bubble, s *meteredStore) func() {
			s.setFault(func(context.Context) error { return errors.New("read-only") })
			return func() { s.setFault(nil) }
		},
		"logins": func(b *bubble, _ *meteredStore) func() { return b.server.Refuse(errors.New("wrong password")) },
		"logins, for which the writes wait": func(b *bubble, s *meteredStore) func() {
			s.setFault(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			end := b.server.Refuse(errors.New("wrong password"))
			return func() { s.setFault(nil); end() }
		},
	}
	for name, begin := range refusals {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(b *bubble, s *meteredStore, recovery func() time.Duration) {
				end := begin(b, s)
				time.Sleep(4 * time.Minute)
				if requests, _ := s.measure(time.Minute); requests > 20 {
					b.Errorf("%d requests in a minute", requests)
				}

				end()
				if took := recovery(); took > 12*time.Second {
					b.Errorf("the node takes %v to recover", took)
				}
			})
		})
	}
}

func TestServerThatWasDownIsFoundAgainSoon(t *testing.T) {
	for range 10 {
		withStandby(t, func(b *bubble, _ *meteredStore, recovery func() time.Duration) {
			end := b.server.Refuse(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
			time.Sleep(5 * time.Minute)
			end()
			if took := recovery(); took > 3*time.Second {
				b.Errorf("the node takes %v to recover", took)
			}
		})
	}
}

func TestPreferredNodeRegainsItsIDAfterWritesWereRefused(t *testing.T) {
	for length := 20 * time.Second; length < 5*time.Minute; length += 23 * time.Second {
		inBubble(t, func(b *bubble) {
			ctx, stop := context.WithCancel(b.Context())
			var serving sync.WaitGroup
			defer serving.Wait()
			defer stop()

			var stores []*meteredStore
			var starts [2]atomic.Int32
			for i, priority := range []int{10, 0} {
				stores = append(stores, &meteredStore{Store: b.server.Open()})
				node, err := store.New(stores[i], store.Options{Clock: b.clock, Logger: b.logger})
				if err != nil {
					b.Fatal(err)
				}
				work := highlander.ServiceFunc(func(ctx context.Context) error { starts[i].Add(1); <-ctx.Done(); return nil })
				serving.Go(func() {
					_ = highlander.Wrap(node, highlander.ChildSpec{ID: "id", Service: work}, highlander.WithPriority(priority), highlander.WithLogger(b.logger)).Serve(ctx)
					_ = node.Close()
				})
				time.Sleep(2 * time.Second)
			}

			for _, s := range stores {
				s.setFault(func(context.Context) error { return errors.New("not enough replicas") })
			}
			time.Sleep(length)
			for _, s := range stores {
				s.setFault(nil)
			}
			time.Sleep(time.Minute)
			if preferred, other := starts[0].Load(), starts[1].Load(); preferred != 2 || other != 0 {
				b.Errorf("after %v, the child has started %d times on the preferred node, and %d times on the other", length, preferred, other)
			}
		})
	}
}
