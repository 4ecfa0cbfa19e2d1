package highlandertest

import (
	"context"
	"errors"

	"highlander"
)

// Save implements highlander.Checkpointer.
func (cl *claim) Save(ctx context.Context, data []byte) error {
	if err := highlander.ValidateCheckpoint(data); err != nil {
		return err
	}
	return cl.useCheckpoint(ctx, func(r *record) {
		r.checkpoint = append([]byte(nil), data...)
		cl.node.cluster.touch(r)
	})
}

// Load implements highlander.Checkpointer.
func (cl *claim) Load(ctx context.Context) (data []byte, err error) {
	err = cl.useCheckpoint(ctx, func(r *record) { data = append(data, r.checkpoint...) })
	return data, err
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
