// Package storetest checks that a Store does what package store asks of it, and has
// a server in memory whose faults are those of real ones.
package storetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/store"
)

// patience is how long one step may take. It is a safety net: no step is expected
// to need a noticeable part of it.
var patience = 60 * time.Second

// TestStore checks that a Store does what store.Store says, on a server that is well.
// Each call of open opens one more Store on the same set of records, which is empty
// at first. TestStore closes them. Each step, such as a Swap, may take a minute. With
// -short, it writes less.
func TestStore(t *testing.T, open func(t *testing.T) store.Store) {
	s := &suite{open: open, told: map[string]string{}}
	for _, check := range []struct {
		name string
		run  func(t *testing.T, s *suite)
	}{
		{"every store is told of every change", everyChange}, // the first: the store is empty now
		{"an old revision changes nothing", oldRevision},
		{"keys and values at their limits are kept as they are", limits},
		{"one Swap takes 500 records", largeSwap},
		{"Swap and Watch return when their context is done", contextDone},
		{"many write and watch at once", torture},
	} {
		t.Run(check.name, func(t *testing.T) { check.run(t, s) })
	}
}

// suite is what the checks share.
type suite struct {
	open func(t *testing.T) store.Store

	mu   sync.Mutex
	told map[string]string // values, by what must have one value only
}

// client is a Store, and what a Watch of it has told so far. One goroutine at a time uses it.
type client struct {
	store.Store
	*Watching
	s       *suite
	records map[string]store.Record
	over    map[string]bool // keys with revisions that something newer has replaced
}

// client opens a Store and watches it until the end of the test.
func (s *suite) client(t *testing.T) *client {
	t.Helper()
	opened := s.open(t)
	t.Cleanup(func() {
		if err := opened.Close(); err != nil {
			t.Errorf("Close failed: %v", err)
		}
	})
	return s.watch(t, opened)
}

// watch returns a client of a Store that is open.
func (s *suite) watch(t *testing.T, opened store.Store) *client {
	t.Helper()
	c := &client{Store: opened, Watching: Watch(t, opened), s: s, records: map[string]store.Record{}, over: map[string]bool{}}
	c.take(c.All)
	return c
}

// take takes in what the Watch has told.
func (c *client) take(changes store.Changes) {
	if changes.Forgot {
		c.t.Error("Changes.Forgot is true, though the server has forgotten nothing")
	}
	if changes.All {
		for key := range c.records { // those that are not told of again were deleted
			c.records[key] = store.Record{Key: key}
		}
	}
	for _, r := range changes.Records {
		if (r.Revision == "") != (r.Value == "") || changes.All && r.Value == "" {
			c.t.Errorf("Watch told of %+v: a record has both a revision and a value, or neither if it was deleted", r)
		}
		old := c.records[r.Key]
		c.records[r.Key] = r
		if old.Revision != "" {
			c.over[r.Key+" "+old.Revision] = true
		}
		if r.Revision == "" {
			continue
		}
		if c.over[r.Key+" "+r.Revision] {
			c.t.Errorf("Watch told of %+v again, or after %+v, which is newer", r, old)
		}
		c.s.isOne(c.t, fmt.Sprintf("revision %q of %q", r.Revision, r.Key), r.Value)
		if _, place, ok := strings.Cut(r.Value, " in place of "); ok && place != "" { // see torture
			c.s.isOne(c.t, fmt.Sprintf("what took the place of revision %q of %q", place, r.Key), r.Value)
		}
	}
}

// isOne checks that all clients are told the same value of something.
func (s *suite) isOne(t *testing.T, what, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, ok := s.told[what]; ok && other != value {
		t.Errorf("%s is %.40q and %.40q", what, value, other)
	}
	s.told[what] = value
}

// catchUp takes in what the Watch has told until now.
func (c *client) catchUp() {
	for len(c.told) > 0 {
		c.take(<-c.told)
	}
}

// get returns what the Watch has told of a record.
func (c *client) get(key string) store.Record {
	r := c.records[key]
	r.Key = key
	return r
}

// until waits until the Watch has told what is wanted of a record, and returns that.
func (c *client) until(key, what string, wanted func(store.Record) bool) store.Record {
	c.t.Helper()
	for !wanted(c.get(key)) {
		c.take(c.next(fmt.Sprintf("%.80q: %s", key, what)))
	}
	return c.get(key)
}

// await waits until the Watch has told of a record, or of its deletion.
func (c *client) await(r store.Record) {
	c.t.Helper()
	c.until(r.Key, fmt.Sprintf("revision %q, value %.40q", r.Revision, r.Value), func(now store.Record) bool { return now == r })
}

// trySwap calls Swap with a deadline. Without one, a client library may apply a short one of its own.
func (c *client) trySwap(records ...store.Record) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	return c.Swap(ctx, records...)
}

// swap writes records whose revisions are the stored ones, and returns them as the Watch
// then tells of them.
func (c *client) swap(records ...store.Record) []store.Record {
	c.t.Helper()
	if err := c.trySwap(records...); err != nil {
		c.t.Fatalf("Swap failed: %v", err)
	}
	written := make([]store.Record, len(records))
	for n, r := range records {
		written[n] = c.until(r.Key, fmt.Sprintf("value %.40q in place of revision %q", r.Value, r.Revision), func(now store.Record) bool {
			return now.Revision != r.Revision && now.Value == r.Value
		})
	}
	return written
}

func everyChange(t *testing.T, s *suite) {
	a, b := s.client(t), s.client(t)
	if n := len(a.records); n > 0 {
		t.Fatalf("the first Watch told of %d records: TestStore has to begin with none", n)
	}
	r := store.Record{Key: "change/a"}
	for range 3 { // each time with new revisions
		r.Value = "created"
		r = a.swap(r)[0]
		b.await(r)
		r.Value = "updated"
		r = b.swap(r)[0]
		a.await(r)
		s.client(t).await(r) // it comes late, and is told of what there is
		r.Value = ""
		r = a.swap(r)[0]
		b.await(r)
		s.client(t).await(r)
	}
}

func oldRevision(t *testing.T, s *suite) {
	const key, deleted = "old/a", "old/deleted"
	a := s.client(t)
	first := a.swap(store.Record{Key: key, Value: "first"}, store.Record{Key: deleted, Value: "first"})
	second := a.swap(
		store.Record{Key: key, Revision: first[0].Revision, Value: "second"},
		store.Record{Key: deleted, Revision: first[1].Revision},
	)
	for n, wrong := range []store.Record{
		{Key: key, Value: "created over it"},
		{Key: key, Revision: first[0].Revision, Value: "updated with an old revision"},
		{Key: key, Revision: first[0].Revision}, // delete
		{Key: key},                              // delete what is not there
		{Key: deleted, Revision: first[1].Revision, Value: "updated after the delete"},
		{Key: deleted, Revision: first[1].Revision}, // delete again
		{Key: deleted},
	} {
		right := store.Record{Key: fmt.Sprint("old/right/", n), Value: "written"}
		if err := a.trySwap(wrong, right); err != nil {
			t.Errorf("Swap(%+v) failed, but an old revision is no error: %v", wrong, err)
		}
		right = a.until(right.Key, "what was written beside an old revision", func(now store.Record) bool { return now.Value == right.Value })
		right.Value = "written again"
		a.swap(right) // now the Watch has told of all that was written before
		for _, r := range second {
			if got := a.get(r.Key); got != r {
				t.Fatalf("Swap(%+v) with an old revision changed %+v to %+v", wrong, r, got)
			}
		}
	}
}

func limits(t *testing.T, s *suite) {
	a := s.client(t)
	var records []store.Record
	for _, key := range []string{"a", "a/b", "a/b/c", "a-b", "a--b", "0", "0/1", strings.Repeat("k", 200), strings.Repeat("a/", 99) + "ab"} {
		records = append(records, store.Record{Key: key, Value: "of " + key})
	}
	for n, value := range []string{
		" ", " spaces around ", "1", "null", "{}", `{"a":"\u0000"}`, `"quoted" 'twice' ` + "`thrice`", `back\slash \n \\`, "%s %d $1 ${a} ?",
		"<&>", "é ö ß 漢字", "\u2028\u2029\ufeff\ufffd", "\U0001f5e1\U0010ffff", strings.Repeat("x", 4000), strings.Repeat("\U0001f5e1", 1000), strings.Repeat(`"\`, 2000),
	} {
		records = append(records, store.Record{Key: fmt.Sprintf("value/%d", n), Value: value})
	}
	stored := a.swap(records...)
	for n := range stored {
		stored[n].Value = records[len(records)-1-n].Value
	}
	stored = a.swap(stored...)
	late := s.client(t)
	for _, r := range stored {
		late.await(r)
	}
}

func largeSwap(t *testing.T, s *suite) {
	a, b := s.client(t), s.client(t)
	var all []store.Record
	for n := range 2 * store.MaxSwap {
		all = append(all, store.Record{Key: fmt.Sprintf("large/%d", n), Value: strings.Repeat("x", 4000)})
	}
	for _, value := range []string{"updated", "", ""} { // "": deleted
		for records := range slices.Chunk(all, store.MaxSwap) {
			for n, r := range a.swap(records...) {
				b.await(r)
				records[n] = r
				records[n].Value = value
			}
		}
	}
}

func contextDone(t *testing.T, s *suite) {
	a := s.client(t) // whose Watch returns in the end
	done, cancel := context.WithCancel(t.Context())
	cancel()
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		_ = a.Swap(done, store.Record{Key: "done/a", Value: "perhaps"})
		_ = a.Store.Watch(done, func(store.Changes) {})
	}()
	awaitReturn(t, "Swap or Watch", returned)
}
