package store

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// requestCheckInterval is how long a request waits before it checks whether it was stored.
const requestCheckInterval = 20 * time.Millisecond

// Move asks the holder of an id to release it to the node named to, with or without the
// part after "#", or to the heir if to is empty. It refuses a node that fails its eligibility
// check. If the named node is not a standby for some other reason, a standby gets the id instead.
//
// Move returns when the request is stored. The error matches highlander.ErrNotHeld if nobody has the
// id. Move fails while new leases are paused, and a request that was stored before a pause waits for
// its end.
//
// A node that has just connected cannot tell a dead node from one whose clock is behind. So if to is
// not empty, Move may first wait until this node has watched the others for 3.5 s.
func (c *Cluster) Move(ctx context.Context, id, to string) error {
	if to != "" {
		if err := c.probeSessions(ctx); err != nil {
			return err
		}
	}
	return c.request(ctx, func(leasing.Request) (leasing.Request, error) { return c.node.RequestMove(id, to) })
}

// Send implements highlander.Cluster.
func (c *Cluster) Send(ctx context.Context, id, message string) error {
	if err := hooks.ValidateMessage(message); err != nil {
		return fmt.Errorf("send to %q: %w", id, err)
	}
	nonce := rand.Uint32()
	return c.request(ctx, func(previous leasing.Request) (leasing.Request, error) {
		return c.node.RequestMessage(id, message, nonce, previous)
	})
}

// Forget implements [highlander.Cluster]. The running nodes delete the id's records a week later.
func (c *Cluster) Forget(ctx context.Context, id string) error {
	if err := c.probeSessions(ctx); err != nil {
		return err
	}
	return c.request(ctx, func(previous leasing.Request) (leasing.Request, error) {
		return c.node.RequestForget(id, previous)
	})
}

// request writes the record that prepare returns, until the watch shows the change or the lease
// that it was meant for has ended. It calls prepare in the goroutine of loop.
func (c *Cluster) request(ctx context.Context, prepare func(previous leasing.Request) (leasing.Request, error)) error {
	var previous leasing.Request
	for {
		var request leasing.Request
		var refused error
		if err := c.ask(ctx, func() { request, refused = prepare(previous) }); err != nil {
			return err
		}
		switch {
		case previous.Token != 0 && request.Token != previous.Token:
			return nil
		case refused != nil:
			return refused
		case request.Stored:
			return nil
		}

		previous = request
		if err := c.swap(ctx, Record(request.Record.Encode())); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if !retry.Sleep(ctx, requestCheckInterval) {
			return context.Cause(ctx)
		}
	}
}

// swap calls Store.Swap, and makes Close wait until that has returned.
func (c *Cluster) swap(ctx context.Context, r Record) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	written := make(chan error, 1)
	if err := c.call(func() { c.running.Go(func() { written <- c.store.Swap(ctx, r) }) }); err != nil {
		return err
	}
	return <-written
}
