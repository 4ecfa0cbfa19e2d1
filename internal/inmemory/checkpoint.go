package inmemory

import (
	"context"
	"errors"

	"highlander"
	"highlander/internal/hooks"
)

// Save implements highlander.Lease.
func (cl *claim) Save(ctx context.Context, data []byte) error {
	return cl.save(ctx, hooks.MainSlot, data)
}

// Load implements highlander.Lease.
func (cl *claim) Load(ctx context.Context) ([]byte, error) { return cl.load(ctx, hooks.MainSlot) }

// SaveForJob implements [hooks.Lease].
func (cl *claim) SaveForJob(ctx context.Context, data []byte) error {
	return cl.save(ctx, hooks.JobSlot, data)
}

// LoadForJob implements [hooks.Lease].
func (cl *claim) LoadForJob(ctx context.Context) ([]byte, error) { return cl.load(ctx, hooks.JobSlot) }

func (cl *claim) save(ctx context.Context, slot hooks.Slot, data []byte) error {
	if err := hooks.ValidateCheckpoint(data); err != nil {
		return err
	}
	return cl.useCheckpoint(ctx, func(r *record) {
		r.checkpoints[slot] = string(data)
		cl.node.cluster.touch(r)
	})
}

func (cl *claim) load(ctx context.Context, slot hooks.Slot) (data []byte, err error) {
	err = cl.useCheckpoint(ctx, func(r *record) { data = r.checkpoint(slot) })
	return data, err
}

// checkpoint returns a copy of a checkpoint, or nil if it is empty.
func (r *record) checkpoint(slot hooks.Slot) []byte {
	return append([]byte(nil), r.checkpoints[slot]...)
}

// useCheckpoint calls use if the claim still has the lease. It waits while the node is frozen or
// has crashed.
func (cl *claim) useCheckpoint(ctx context.Context, use func(*record)) error {
	c := cl.node.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	for ctx.Err() == nil && !cl.ended && cl.node.side() == alone {
		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		changed := c.changed
		c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}

	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(cl.Err(), highlander.ErrConflict):
		return highlander.ErrConflict
	case cl.ended:
		return highlander.ErrLeaseLost
	}
	r := cl.record()
	r.usedBy = cl.token
	use(r)
	return nil
}
