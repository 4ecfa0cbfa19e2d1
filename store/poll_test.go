package store_test

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/store"
	"highlander/store/storetest"
)

// table is a Source in memory.
type table struct {
	mu       sync.Mutex
	records  map[string]store.Record
	revision int
	server   int
	reads    int
	rowsRead int
}

func newTable() *table { return &table{records: map[string]store.Record{}} }

func (t *table) Read(ctx context.Context, digest string) (store.Snapshot, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	hash := fnv.New64a()
	var sessions, others []store.Record
	for _, key := range slices.Sorted(maps.Keys(t.records)) {
		if r := t.records[key]; strings.HasPrefix(key, store.SessionPrefix) {
			sessions = append(sessions, r)
		} else {
			others = append(others, r)
			_, _ = fmt.Fprintln(hash, key, r.Revision)
		}
	}
	snapshot := store.Snapshot{Server: strconv.Itoa(t.server), Digest: fmt.Sprint(hash.Sum64()), Records: sessions}
	if snapshot.Digest != digest {
		snapshot.Records = append(sessions, others...)
	}
	t.reads++
	t.rowsRead += len(snapshot.Records)
	return snapshot, ctx.Err()
}

func (t *table) Write(_ context.Context, server string, records ...store.Record) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if server != strconv.Itoa(t.server) {
		return errors.New("the server has changed")
	}
	for _, r := range records {
		switch {
		case r.Revision != t.records[r.Key].Revision:
		case r.Value == "":
			delete(t.records, r.Key)
		default:
			t.revision++
			r.Revision = strconv.Itoa(t.revision)
			t.records[r.Key] = r
		}
	}
	return nil
}

func (*table) Close() error { return nil }

// locked calls f with the table locked.
func (t *table) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func TestPollerPassesTheSuite(t *testing.T) {
	shared := newTable()
	storetest.TestStore(t, func(*testing.T) store.Store { return store.NewPoller(shared, 20*time.Millisecond) })
}

func TestPollerReadsAtOnceAfterItsOwnWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		poller := store.NewPoller(newTable(), time.Second)
		watch := storetest.Watch(t, poller)
		start := time.Now()
		if err := poller.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}); err != nil {
			t.Fatal(err)
		}
		if changes := watch.Next(); changes.All || len(changes.Records) != 1 || time.Since(start) > 0 {
			t.Errorf("after %v the watch reports %+v", time.Since(start), changes)
		}
	})
}

func TestIdlePollerReadsOncePerIntervalAndNoIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := newTable()
		for _, key := range []string{"id/a", "id/b", "node/a"} {
			shared.records[key] = store.Record{Key: key, Revision: "1", Value: "1"}
		}
		if first := storetest.Watch(t, store.NewPoller(shared, 0)).All; first.Delay != store.DefaultPollInterval {
			t.Errorf("the delay is %v", first.Delay)
		}
		shared.locked(func() { shared.reads, shared.rowsRead = 0, 0 })
		synctest.Sleep(10 * store.DefaultPollInterval)
		if shared.reads != 10 || shared.rowsRead != 10 {
			t.Errorf("in 10 intervals there were %d reads of %d rows", shared.reads, shared.rowsRead)
		}
	})
}

func TestPollerNoticesAFailOverThatClosesNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := newTable()
		shared.records["id/a"] = store.Record{Key: "id/a", Revision: "1", Value: "1"}
		poller := store.NewPoller(shared, time.Second)
		watch := storetest.Watch(t, poller)
		shared.locked(func() { shared.server++ })

		if err := poller.Swap(t.Context(), store.Record{Key: "id/a", Revision: "1", Value: "2"}); err == nil {
			t.Error("a write with a revision of the old primary succeeded")
		}
		if changes := watch.Next(); !changes.All || !changes.Forgot || len(changes.Records) != 1 {
			t.Errorf("after the fail-over the watch reports %+v", changes)
		}
		if err := poller.Swap(t.Context(), store.Record{Key: "id/a", Revision: "1", Value: "2"}); err != nil {
			t.Errorf("a write after the report failed: %v", err)
		}
	})
}
