package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	testsuite "highlander/internal/test/suite"
	"highlander/store"
)

// wrongStore is a client whose Swap and Watch may be those of a bad Store.
type wrongStore struct {
	*Client
	swap  func(c *Client, ctx context.Context, records []store.Record) error
	watch func(c *Client, ctx context.Context, tell func(store.Changes)) error
}

func (w wrongStore) Swap(ctx context.Context, records ...store.Record) error {
	if w.swap == nil {
		return w.Client.Swap(ctx, records...)
	}
	return w.swap(w.Client, ctx, records)
}

func (w wrongStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	if w.watch == nil {
		return w.Client.Watch(ctx, tell)
	}
	return w.watch(w.Client, ctx, tell)
}

// These are found only by waiting for what never comes.
const (
	inVain   = "the Watch was to tell"
	noReturn = "has not returned"
	noAnswer = "Swap failed: context deadline exceeded"
)

// wrongStores are mistakes that real stores make, with the check that has to find
// each, and what it has to say.
var wrongStores = []struct {
	name, check, says string
	store             wrongStore
}{
	{"writes whatever the revision", "an_old_revision", "with an old revision changed", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			return c.Swap(ctx, withStoredRevisions(c, records, func(store.Record) bool { return true })...)
		},
	}},
	{"deletes whatever the revision if none is given", "an_old_revision", "with an old revision changed", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			return c.Swap(ctx, withStoredRevisions(c, records, func(r store.Record) bool { return r.Revision == "" && r.Value == "" })...)
		},
	}},
	// What is seen first is chance: two writes in place of one record, or an old one after a newer.
	{"compares, and writes a moment later", "many_write", "--- FAIL: TestWrongStore/many_write", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			records = slices.DeleteFunc(slices.Clone(records), func(r store.Record) bool { return r.Revision != stored(c, r.Key).Revision })
			runtime.Gosched()
			return c.Swap(ctx, withStoredRevisions(c, records, func(store.Record) bool { return true })...)
		},
	}},
	{"fails if a revision is an old one", "an_old_revision", "an old revision is no error", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			for _, r := range records {
				if r.Revision != stored(c, r.Key).Revision {
					return errors.New("conflict")
				}
			}
			return c.Swap(ctx, records...)
		},
	}},
	{"writes all records or none", "an_old_revision", inVain, wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			for _, r := range records {
				if r.Revision != stored(c, r.Key).Revision {
					return nil
				}
			}
			return c.Swap(ctx, records...)
		},
	}},
	{"counts revisions from one after a delete", "every_store", "again, or after", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			defer func() {
				c.server.mu.Lock()
				defer c.server.mu.Unlock()
				if records[0].Value == "" {
					c.server.revision = 0
				}
			}()
			return c.Swap(ctx, records...)
		},
	}},
	{"refuses a large request", "one_Swap_takes_500", "request is too large", wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			if len(records) > 100 {
				return errors.New("request is too large")
			}
			return c.Swap(ctx, records...)
		},
	}},
	{"trims values", "keys_and_values", inVain, wrongStore{
		swap: func(c *Client, ctx context.Context, records []store.Record) error {
			records = slices.Clone(records)
			for n := range records {
				records[n].Value = strings.TrimRight(records[n].Value, " ")
			}
			return c.Swap(ctx, records...)
		},
	}},
	{"misses what is written while it reads all records", "many_write", inVain, wrongStore{
		watch: func(c *Client, ctx context.Context, tell func(store.Changes)) error {
			missing := 0
			return c.Watch(ctx, func(changes store.Changes) {
				if changes.All {
					missing = rand.IntN(2)
				} else if missing--; missing == 0 {
					return
				}
				tell(changes)
			})
		},
	}},
	{"tells of an old change after a newer one", "many_write", "again, or after", wrongStore{
		watch: func(c *Client, ctx context.Context, tell func(store.Changes)) error {
			last := map[string]store.Record{}
			return c.Watch(ctx, func(changes store.Changes) {
				tell(changes)
				for _, r := range changes.Records {
					if old := last[r.Key]; old.Revision != "" && rand.IntN(10) == 0 {
						tell(store.Changes{Records: []store.Record{old}})
					}
					last[r.Key] = r
				}
			})
		},
	}},
	{"begins with the changes", "every_store", "Changes.All is false", wrongStore{
		watch: func(c *Client, ctx context.Context, tell func(store.Changes)) error {
			tell(store.Changes{})
			return c.Watch(ctx, tell)
		},
	}},
	{"never answers a Swap", "every_store", noAnswer, wrongStore{
		swap: func(_ *Client, ctx context.Context, _ []store.Record) error {
			<-ctx.Done()
			return ctx.Err()
		},
	}},
	{"watches on after its context is done", "Swap_and_Watch_return", noReturn, wrongStore{
		watch: func(c *Client, ctx context.Context, tell func(store.Changes)) error {
			return c.Watch(context.WithoutCancel(ctx), tell)
		},
	}},
}

// stored returns the record that the server has under a key.
func stored(c *Client, key string) store.Record {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.server.records[key]
}

// withStoredRevisions returns records, some of them with the revision that is stored.
func withStoredRevisions(c *Client, records []store.Record, some func(store.Record) bool) []store.Record {
	records = slices.Clone(records)
	for n, r := range records {
		if some(r) {
			records[n].Revision = stored(c, r.Key).Revision
		}
	}
	return records
}

const wrongStoreVariable = "HIGHLANDER_TEST_WRONG_STORE"

func TestWrongStoresAreCaught(t *testing.T) {
	testsuite.NeedCI(t)
	for _, wrong := range wrongStores {
		t.Run(wrong.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestWrongStore$/^"+wrong.check, "-test.timeout=2m")
			cmd.Env = append(os.Environ(), wrongStoreVariable+"="+wrong.name)
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), wrong.says) {
				t.Errorf("TestStore should have failed with %q: %v\n%s", wrong.says, err, out)
			}
		})
	}
}

// TestWrongStore is the process that TestWrongStoresAreCaught runs for each of them.
func TestWrongStore(t *testing.T) {
	if os.Getenv(wrongStoreVariable) == "" {
		t.Skip("TestWrongStoresAreCaught runs this test")
	}
	for _, wrong := range wrongStores {
		if wrong.name == os.Getenv(wrongStoreVariable) {
			patience = 10 * time.Second
			if slices.Contains([]string{inVain, noReturn, noAnswer}, wrong.says) {
				patience = 3 * time.Second
			}
			server := NewServer()
			TestStore(t, func(*testing.T) store.Store {
				wrong.store.Client = server.Open()
				return wrong.store
			})
		}
	}
}
