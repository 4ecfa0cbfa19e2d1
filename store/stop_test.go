package store_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/store"
)

// startWorkers returns a node with a long TTL that runs a worker for each id. stop stops them one after
// the other.
func (b *bubble) startWorkers(ids ...string) (node *store.Cluster, stop func()) {
	node, err := store.New(b.server.Open(), store.Options{TTL: 10 * time.Minute, Clock: b.clock, Logger: b.logger})
	if err != nil {
		b.Fatal(err)
	}
	var cancels []context.CancelFunc
	served := make(chan error)
	for _, id := range ids {
		ctx, cancel := context.WithCancel(b.Context())
		cancels = append(cancels, cancel)
		go func() { served <- highlander.Serve(ctx, node, id, new(worker).Serve, highlander.WithLogger(b.logger)) }()
	}
	time.Sleep(10 * time.Second)

	return node, func() {
		for _, cancel := range cancels {
			cancel()
			if err := <-served; err != nil {
				b.Error(err)
			}
		}
	}
}

func TestStopHasOneDeadlineForAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		ids         []string
		hangs       bool
		beforeClose time.Duration
	}{
		"the server refuses":          {ids: []string{"a"}},
		"the server hangs":            {ids: []string{"a"}, hangs: true},
		"several leases":              {ids: []string{"a", "b", "c"}},
		"other clean-up before Close": {ids: []string{"a"}, beforeClose: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bubble) {
				node, stop := b.startWorkers(c.ids...)
				if c.hangs {
					defer b.server.Hang()()
				} else {
					b.server.Refuse(errDialTimeout)
				}

				start := time.Now()
				stop()
				time.Sleep(c.beforeClose)
				err := node.Close()
				if waited := time.Since(start) - c.beforeClose; err == nil || waited != 5*time.Second {
					b.Errorf("the stop waits for %v, and Close returns %v", waited, err)
				}
				if log := b.log.String(); strings.Contains(log, "lease released") || !strings.Contains(log, "did not confirm the release") {
					b.Errorf("the log has:\n%s", log)
				}
			})
		})
	}
}

func TestCloseEndsTheSessionAfterAReleaseHasTimedOut(t *testing.T) {
	for name, release := range map[string]func(b *bubble, stop func()){
		"the outage has just ended": func(b *bubble, stop func()) {
			defer b.server.Refuse(errDialTimeout)()
			stop()
			time.Sleep(10 * time.Second)
		},
		"a roll call has held up the release": func(b *bubble, stop func()) {
			silent := b.server.Open()
			b.acquire(b.nodeWith("silent", silent), "other")
			silent.CutSend()
			b.server.FailOver()
			time.Sleep(time.Minute)

			start := time.Now()
			stop()
			if took := time.Since(start); took != 4*time.Second {
				b.Errorf("the releases take %v", took)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bubble) {
				node, stop := b.startWorkers("a", "b")
				release(b, stop)

				time.AfterFunc(500*time.Millisecond, b.server.Hang())
				if err := node.Close(); err != nil {
					b.Errorf("Close has not ended the session: %v", err)
				}
				if log := b.log.String(); !strings.Contains(log, "did not confirm the release") {
					b.Errorf("the release has not timed out:\n%s", log)
				}
			})
		})
	}
}

func TestConfirmedReleaseLeavesNoDeadline(t *testing.T) {
	inBubble(t, func(b *bubble) {
		node, stop := b.startWorkers("a")
		b.release(b.acquire(node, "earlier"), highlander.Condition{})
		time.Sleep(time.Minute)

		time.AfterFunc(3*time.Second, b.server.Hang())
		stop()
		if err := node.Close(); err != nil || !strings.Contains(b.log.String(), "lease released") {
			b.Errorf("Close returns %v, and the log has:\n%s", err, b.log.String())
		}
	})
}

// beginFirstWrite returns a node that has read the records, and has begun to write its session.
func (b *bubble) beginFirstWrite(s store.Store) *store.Cluster {
	node := b.nodeWith("a", s)
	go func() { _, _ = node.Acquire(b.Context(), "id", highlander.AcquireOptions{}) }()
	time.Sleep(time.Millisecond)
	return node
}

// lateStore stores each write after a delay, even if its caller has given up.
type lateStore struct {
	store.Store
	delay time.Duration
}

func (s lateStore) Swap(ctx context.Context, records ...store.Record) error {
	time.Sleep(s.delay)
	return s.Store.Swap(context.WithoutCancel(ctx), records...)
}

func TestCloseDuringTheFirstWriteLeavesNoMember(t *testing.T) {
	for _, c := range []struct{ delay, closeAfter time.Duration }{
		{10 * time.Millisecond, 0},
		{1400 * time.Millisecond, 0},
		{2000 * time.Millisecond, 1900 * time.Millisecond},
	} {
		inBubble(t, func(b *bubble) {
			node := b.beginFirstWrite(lateStore{b.server.Open(), c.delay})
			time.Sleep(c.closeAfter)
			if err := node.Close(); err != nil {
				b.Error(err)
			}
			if members, err := b.node("observer").Members(b.Context()); err != nil || len(members) > 0 {
				b.Errorf("with writes of %v, the members are %+v, %v", c.delay, members, err)
			}
		})
	}
}

func TestCloseDoesNotWaitForAServerThatHasFailedBeforeTheFirstWrite(t *testing.T) {
	for name, start := range map[string]func(*bubble, *meteredStore) *store.Cluster{
		"it is silent": func(b *bubble, s *meteredStore) *store.Cluster {
			b.Cleanup(b.server.Hang())
			return b.beginFirstWrite(s)
		},
		"it refuses writes": func(b *bubble, s *meteredStore) *store.Cluster {
			s.setFault(after(0, errLocked))
			return b.beginFirstWrite(s)
		},
		"it goes down during the write": func(b *bubble, s *meteredStore) *store.Cluster {
			s.setFault(after(time.Hour, nil))
			defer b.server.Refuse(errDialTimeout)
			return b.beginFirstWrite(s)
		},
	} {
		for _, closeAfter := range []time.Duration{0, 5 * time.Second, time.Minute} {
			inBubble(t, func(b *bubble) {
				node := start(b, &meteredStore{Store: b.server.Open()})
				time.Sleep(closeAfter)
				began := time.Now()
				if err := node.Close(); err != nil || time.Since(began) > 0 {
					b.Errorf("%s: at %v, Close returns %v after %v", name, closeAfter, err, time.Since(began))
				}
			})
		}
	}
}
