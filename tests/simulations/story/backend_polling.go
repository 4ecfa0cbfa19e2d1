package story

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"highlander/store"
	"highlander/store/storetest"
)

// source is a [store.Source] on a [storetest.Server], which has no call to read its records.
type source struct {
	*storetest.Client
	mirror *mirror
}

// Read implements [store.Source].
func (s source) Read(ctx context.Context, digest string) (store.Snapshot, error) {
	// An empty swap suffers the faults of the server and of this client.
	if err := s.Swap(ctx); err != nil {
		return store.Snapshot{}, err
	}
	// Virtual time passes only when all goroutines wait, so afterwards the mirror is up to date.
	time.Sleep(time.Microsecond)
	return s.mirror.snapshot(digest), nil
}

// Write implements [store.Source].
func (s source) Write(ctx context.Context, _ string, records ...store.Record) error {
	return s.Swap(ctx, records...)
}

// mirror keeps a copy of the records of a server.
type mirror struct {
	client *storetest.Client
	stop   func() // ends the watch

	mu       sync.Mutex
	sessions map[string]store.Record
	others   map[string]store.Record
	changes  int // of others
}

func newMirror(client *storetest.Client) *mirror {
	m := &mirror{client: client, stop: func() {}, sessions: map[string]store.Record{}, others: map[string]store.Record{}}
	m.watch()
	return m
}

// watch replaces the watch of the mirror, which ends when the server refuses requests.
func (m *mirror) watch() {
	m.stop()
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { _ = m.client.Watch(ctx, m.apply) })
	m.stop = func() {
		cancel()
		watching.Wait()
	}
}

func (m *mirror) apply(changes store.Changes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if changes.All {
		clear(m.sessions)
		clear(m.others)
		m.changes++
	}

	for _, r := range changes.Records {
		records := m.sessions
		if !strings.HasPrefix(r.Key, store.SessionPrefix) {
			records = m.others
			m.changes++
		}
		if r.Revision == "" {
			delete(records, r.Key)
		} else {
			records[r.Key] = r
		}
	}
}

func (m *mirror) snapshot(digest string) store.Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := store.Snapshot{Server: "primary", Digest: strconv.Itoa(m.changes)}
	s.Records = slices.AppendSeq(make([]store.Record, 0, len(m.sessions)), maps.Values(m.sessions))
	if s.Digest != digest {
		s.Records = slices.AppendSeq(s.Records, maps.Values(m.others))
	}
	return s
}
