package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"highlander/internal/retry"
)

// firstPause is how long a node waits before it replaces a watch that has ended. Each
// further pause is twice as long.
const firstPause = 10 * time.Millisecond

// watch begins a watch in place of the old one.
func (c *Cluster) watch() {
	if c.stopWatch != nil {
		c.stopWatch()
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.stopWatch, c.current = cancel, false
	c.running.Go(func() { c.listen(ctx) })
}

// replaceWatch begins a new watch: for the time of timeout, the old one was silent or did not
// show the renewals of this node.
func (c *Cluster) replaceWatch(timeout time.Duration) {
	if !c.current {
		c.logFailure(errSilent)
		if timeout == c.ttl { // the longest; after a shorter one, the server may only be slow
			c.answer(errSilent)
		}
	}
	c.watch()
}

// listen watches the store until ctx ends.
func (c *Cluster) listen(ctx context.Context) {
	pause := retry.Backoff{First: firstPause, Max: c.ttl / 8}
	for {
		err := c.store.Watch(ctx, func(changes Changes) {
			if !changes.All { // a watch that always ends after its first call must not begin 100 times a second
				pause.Reset()
			}
			records := make([]record, len(changes.Records))
			for i, r := range changes.Records {
				records[i] = decode(r)
			}
			if changes.Forgot {
				c.forgot.Store(true) // even if another watch replaces this one now
			}
			c.post(ctx, func() { c.told(changes.All, records) })
		})
		c.post(ctx, func() {
			c.current = false
			if err != nil {
				c.failed(err)
			}
		})
		wait := pause.Next()
		if c.leases.Load() > 0 { // a child stops unless the server is reached soon
			wait = min(wait, quickRetry(c.ttl))
		}
		if !retry.Sleep(ctx, wait) {
			return
		}
	}
}

func (c *Cluster) told(all bool, records []record) {
	forgot := all && c.forgot.Swap(false)
	if all && c.prover != nil {
		c.node.process = c.prover.Process()
	}
	if floor, ok := c.store.(TokenFloor); ok && all {
		c.node.tokenFloor = max(c.node.tokenFloor, floor.TokenFloor())
	}
	for _, r := range records {
		if c.node.hasGivenUp(r) {
			s := c.node.sessions[r.key]
			c.log.Info("a node is given up; freeing its leases", "peer", s.Node, "dead", s.over, "silent_for", (c.clock() - s.changedAt).Round(time.Millisecond))
		}
	}
	renewed := c.node.renewed
	c.node.told(c.clock(), all, forgot, records)
	if c.node.self == nil || c.node.renewed != renewed {
		c.logSuccess() // the server answers reads, and writes if this node writes
	}
	c.current = c.current || all
	c.answer(nil)
}

// failed logs an error of the store, and returns it to those who wait for an answer.
func (c *Cluster) failed(err error) {
	c.logFailure(err)
	c.answer(err)
}

// logFailure warns of the first error of an outage.
func (c *Cluster) logFailure(err error) {
	if c.failing {
		c.log.Debug("the server of the leases still fails", "error", err)
		return
	}
	c.failing, c.failedAt = true, c.clock()
	c.log.Warn("the server of the leases cannot be used; trying again", "error", err)
}

// logSuccess says that an outage is over.
func (c *Cluster) logSuccess() {
	if c.failing {
		c.failing = false
		c.log.Info("the server of the leases can be used again", "after", (c.clock() - c.failedAt).Round(10*time.Millisecond))
	}
}

// write writes the pending records, the most urgent ones first.
func (c *Cluster) write() {
	for len(c.pending) > 0 && c.swaps < maxSwaps {
		records := c.takePending()
		c.swaps++
		c.running.Go(func() {
			ctx, cancel := context.WithTimeout(c.ctx, min(c.ttl/4, 5*time.Second))
			defer cancel()
			err := c.store.Swap(ctx, records...)
			c.post(c.ctx, func() {
				c.swaps--
				for _, r := range records { // each may be written again, if it still has to change
					if c.writing[r.Key] == r.Revision {
						delete(c.writing, r.Key)
					}
				}
				if err != nil {
					c.failed(err)
				}
				if err != nil && c.leases.Load() > 0 {
					c.node.now = c.clock()
					c.node.retryRenewalWithin(quickRetry(c.ttl))
				}
			})
		})
	}
}

// takePending returns the most urgent of the pending records.
func (c *Cluster) takePending() []Record {
	pending := slices.SortedFunc(maps.Values(c.pending), byUrgency)
	records := make([]Record, min(len(pending), MaxSwap))
	for i := range records {
		r := pending[i]
		records[i] = r.encode()
		delete(c.pending, r.key)
		c.writing[r.key] = r.revision
	}
	return records
}

// awaitDeath waits for the death of another process, if the store can prove it.
func (c *Cluster) awaitDeath() {
	process := c.node.neighbour()
	if process == c.awaited {
		return
	}
	if c.stopAwaiting != nil {
		c.stopAwaiting()
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.awaited, c.stopAwaiting = process, cancel
	if process == "" {
		return
	}
	c.running.Go(func() {
		err := c.prover.AwaitDeath(ctx, process)
		if err != nil {
			c.log.Debug("the death of a process cannot be proved", "process", process, "error", err)
		}
		c.post(ctx, func() {
			c.node.awaited(process, err == nil)
			c.awaited = "" // now that of another one, until this one renews its session
		})
	})
}
