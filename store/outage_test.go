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
	"highlander/internal/hooks"
	"highlander/store"
)

// With the TTL of Kubernetes, wherever between two renewals the outage begins.
func TestLeaseSurvivesAnOutageOfEightSeconds(t *testing.T) {
	outages := map[string]func(*bubble) (end func()){
		"refused": func(b *bubble) func() { return b.server.Refuse(errors.New("connection refused")) },
		"hung":    func(b *bubble) func() { return b.server.Hang() },
	}
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			for offset := time.Duration(0); offset < 4*time.Second; offset += 97 * time.Millisecond {
				inBubble(t, func(b *bubble) {
					c, err := store.New(b.server.Open(), store.Options{TTL: 15 * time.Second, Clock: b.clock, Logger: b.logger})
					if err != nil {
						b.Fatal(err)
					}
					defer func() { _ = c.Close() }()
					lease, err := c.Acquire(b.Context(), "id", highlander.AcquireOptions{StopWithin: highlander.DefaultShutdown})
					if err != nil {
						b.Fatal(err)
					}

					time.Sleep(offset)
					time.AfterFunc(8*time.Second, begin(b))
					select {
					case <-lease.Done():
						b.Errorf("an outage that began after %v ended the lease: %v", offset, lease.Err())
					case <-time.After(30 * time.Second):
					}
				})
			}
		})
	}
}

func TestOutageIsLoggedWhenItsCauseChangesAndWhileItLasts(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		b.server.Refuse(errors.New("connection refused"))
		_, _ = a.Holders(b.Context())
		for port := range 10 { // the same cause each time
			time.Sleep(2 * time.Second)
			b.server.Refuse(fmt.Errorf("port %d: wrong password", 40000+port))
		}
		time.Sleep(3 * time.Minute)
		_ = a.Close()

		log := b.log.String()
		if refused, password := strings.Count(log, "connection refused"), strings.Count(log, "wrong password"); refused != 1 || password != 4 {
			b.Errorf("want the first cause once, and the second once and then each minute:\n%s", log)
		}
	})
}

func TestPauseAndUnreadableRecordAreLogged(t *testing.T) {
	inBubble(t, func(b *bubble) {
		b.server.Edit(func(values map[string]string) { values["id/x"] = `{"token":"17"}` })
		a := b.node("a")
		b.acquire(a, "x")
		b.server.FailOver()
		time.Sleep(time.Second)
		_ = a.Close()

		for _, want := range []string{"cannot read a record", "key=id/x", "new leases are paused", "for=12s until="} {
			if log := b.log.String(); !strings.Contains(log, want) {
				b.Errorf("%q is missing in the log:\n%s", want, log)
			}
		}
	})
}

// switchingStore ends each watch after a few seconds, as a store does when it changes connections.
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

func TestOnlyAFailedWatchEndsASteadyConnection(t *testing.T) {
	for _, err := range []error{nil, errors.New("connection reset")} {
		inBubble(t, func(b *bubble) {
			s := &switchingStore{Store: b.server.Open(), watchErr: err}
			hooks.NodeOf(b.nodeWith("a", s)).Publish("idle")
			time.Sleep(time.Minute)
			if got := s.isSteady.Load(); got != (err == nil) {
				b.Errorf("each watch returns %v; steady: %t", err, got)
			}
		})
	}
}
