package storetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"highlander/store"
)

// torture has clients write the same few records at once, delete them now and then, and give up on
// answers, while new Watches begin. A value names the revision whose place it takes, which
// shows whether two writes took the same place. After each round all clients must know the same
// records.
func torture(t *testing.T, s *suite) {
	rounds, end := 200, time.Now().Add(5*time.Second)
	if testing.Short() {
		rounds, end = 20, time.Now().Add(time.Second)
	}
	var clients []*client
	for range 4 {
		clients = append(clients, s.client(t))
	}
	for round := 0; round < rounds && time.Now().Before(end) && !t.Failed(); round++ {
		var writing sync.WaitGroup
		for _, c := range clients {
			writing.Go(c.writeAtRandom)
		}
		oldest := clients[0]
		late := s.watch(t, oldest.Store) // two Watches of one Store at once
		writing.Wait()
		clients = append(clients, late)
		for n := range tortureKeys {
			last := late.settle(fmt.Sprint("torture/", n))
			for _, c := range clients {
				c.await(last)
			}
		}
		oldest.Stop()
		clients = clients[1:]
	}
}

const tortureKeys = 6

// writeAtRandom writes records that others are likely to write at the same time.
func (c *client) writeAtRandom() {
	for range 10 {
		c.catchUp()
		var records []store.Record
		for _, n := range rand.Perm(tortureKeys)[:1+rand.IntN(3)] {
			r := c.successor(fmt.Sprint("torture/", n))
			if r.Revision != "" && rand.IntN(10) == 0 {
				r.Value = ""
			}
			records = append(records, r)
		}
		wait := patience
		if rand.IntN(10) == 0 { // nobody waits for the answer
			wait = rand.N(2 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), wait)
		if err := c.Swap(ctx, records...); err != nil && wait == patience {
			c.t.Errorf("Swap failed: %v", err)
		}
		cancel()
	}
}

// successor returns a record that takes the place of the one that the client knows.
func (c *client) successor(key string) store.Record {
	r := c.get(key)
	r.Value = fmt.Sprintf("%d in place of %s", rand.Uint64(), r.Revision)
	return r
}

// settle writes a record once more, and returns it. Earlier writes cannot change it any more, as
// their revisions are old.
func (c *client) settle(key string) store.Record {
	for {
		r := c.successor(key)
		if err := c.trySwap(r); err != nil {
			c.t.Fatalf("Swap failed: %v", err)
		}
		now := c.until(key, fmt.Sprintf("what took the place of revision %q", r.Revision), func(now store.Record) bool { return now.Revision != r.Revision })
		if now.Value == r.Value {
			return now
		}
	}
}
