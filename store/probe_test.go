package store_test

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/store"
	"highlander/store/storetest"
)

// probingStore stays on one of two servers until a probe moves it.
type probingStore struct {
	mu       sync.Mutex
	servers  map[string]*storetest.Server
	client   *storetest.Client
	on, next string // the servers of the current connection and of the next login
	password string
	refusal  error // the error with which logins fail, or nil
	logins   int
}

func newProbingStore(b *bubble) *probingStore {
	servers := map[string]*storetest.Server{"old": b.server, "new": storetest.NewServer()}
	return &probingStore{servers: servers, client: b.server.Open(), on: "old", next: "old"}
}

func (s *probingStore) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *probingStore) connection() (client *storetest.Client) {
	s.locked(func() { client = s.client })
	return client
}

func (s *probingStore) Swap(ctx context.Context, records ...store.Record) error {
	return s.connection().Swap(ctx, records...)
}

func (s *probingStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	return s.connection().Watch(ctx, tell)
}

func (*probingStore) Close() error { return nil }

func (s *probingStore) Server() (name string) {
	s.locked(func() { name = s.on })
	return name
}

func (s *probingStore) Credential(context.Context) (password string) {
	s.locked(func() { password = s.password })
	return password
}

func (s *probingStore) Probe(_ context.Context, moveTo func(hooks.Answer) bool) (err error) {
	var answer hooks.Answer
	if s.locked(func() { s.logins++; answer.Server, err = s.next, s.refusal }); err != nil {
		return err
	}
	server := s.servers[answer.Server]
	server.Edit(func(values map[string]string) { answer.Sessions = maps.Clone(values) })
	if moveTo(answer) {
		s.locked(func() { s.on, s.client = answer.Server, server.Open() })
	}
	return nil
}

func TestLeaseMovesToANewPrimaryWithItsNode(t *testing.T) {
	inBubble(t, func(b *bubble) {
		s := newProbingStore(b)
		lease := b.acquire(b.nodeWith("a", s), "id")
		b.server.Edit(func(old map[string]string) {
			s.servers["new"].Edit(func(values map[string]string) { maps.Copy(values, old) })
		})
		s.locked(func() { s.next = "new" })

		time.Sleep(2 * time.Minute)
		if s.Server() != "new" || lease.Err() != nil {
			b.Errorf("the node is on the %s server, and its lease has the error %v", s.Server(), lease.Err())
		}
	})
}

func TestRejectedPasswordIsLoggedAndTriedOnce(t *testing.T) {
	inBubble(t, func(b *bubble) {
		s := newProbingStore(b)
		s.refusal = servererr.Deny(errors.New("wrong password"))
		node := b.nodeWith("a", s)
		lease := b.acquire(node, "id")
		for want, password := range []string{"", "wrong too"} {
			s.locked(func() { s.password = password })
			time.Sleep(5 * time.Minute)
			s.locked(func() {
				if s.logins != want+1 || lease.Err() != nil {
					b.Errorf("%d logins, want %d; the lease has the error %v", s.logins, want+1, lease.Err())
				}
			})
		}

		if err := node.Close(); err != nil {
			b.Error(err)
		}
		if log := b.log.String(); strings.Count(log, "the next reconnect will fail") != 1 || strings.Contains(log, "wrong too") {
			b.Errorf("the log is:\n%s", log)
		}
	})
}

func TestProbeThatKeepsFailingIsLoggedOnceAndRepeated(t *testing.T) {
	warning := regexp.MustCompile(`WARN .*may miss a fail-over.* error="an unknown answer"`)
	for failsFor, want := range map[time.Duration]int{time.Minute: 0, 10 * time.Minute: 2} {
		inBubble(t, func(b *bubble) {
			s := newProbingStore(b)
			node := b.nodeWith("a", s)
			b.acquire(node, "id")
			for range 2 { // an answer in between lets the node warn again
				s.locked(func() { s.refusal = errors.New("an unknown answer") })
				time.Sleep(failsFor)
				s.locked(func() { s.refusal = nil })
				time.Sleep(2 * time.Minute)
			}

			if err := node.Close(); err != nil {
				b.Error(err)
			}
			if log := b.log.String(); len(warning.FindAllString(log, -1)) != want {
				b.Errorf("after failures for %v, want %d warnings in the log:\n%s", failsFor, want, log)
			}
		})
	}
}
