package store

import (
	"context"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/leasing"
	"highlander/internal/retry"
)

// Lookup implements highlander.Cluster. It answers from the same records as Holders.
func (c *Cluster) Lookup(ctx context.Context, id string) (highlander.Holder, error) {
	if err := highlander.ValidateID(id); err != nil {
		return highlander.Holder{}, fmt.Errorf("look up: %w", err)
	}
	var holder highlander.Holder
	var held bool
	err := c.ask(ctx, func() { holder, held = c.node.Holder(id) })
	if err == nil && !held {
		err = highlander.ErrNotHeld
	}
	if err != nil {
		return highlander.Holder{}, fmt.Errorf("look up %q: %w", id, err)
	}
	return holder, nil
}

// Holders implements highlander.Cluster. It answers from the records that this node
// watches, so it needs the right to read them. It returns an error if they cannot be
// read.
func (c *Cluster) Holders(ctx context.Context) ([]highlander.Holder, error) {
	var holders []highlander.Holder
	if err := c.ask(ctx, func() { holders = c.node.Holders() }); err != nil {
		return nil, err
	}
	return holders, nil
}

// Members returns the nodes that have called Acquire, sorted by name. It answers from the
// same records as Holders.
func (c *Cluster) Members(ctx context.Context) ([]highlander.Member, error) {
	var members []highlander.Member
	if err := c.ask(ctx, func() { members = c.node.Members() }); err != nil {
		return nil, err
	}
	return members, nil
}

// ask runs look in the goroutine of loop once the watch has told of all records: after an
// outage, what the node knows may be old. After an error look may still run, so the
// caller must not read what look writes.
func (c *Cluster) ask(ctx context.Context, look func()) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	answered := make(chan error, 1)
	if err := c.call(func() {
		c.questions = append(c.questions, func(err error) {
			if err == nil {
				look()
			}
			answered <- err
		})
		if c.current {
			c.answer(nil)
		}
	}); err != nil {
		return err
	}
	select {
	case err := <-answered:
		return err
	case <-c.closing:
		return highlander.ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// answer answers all questions, or says why they cannot be answered.
func (c *Cluster) answer(err error) {
	for _, answer := range c.questions {
		answer(err)
	}
	c.questions = nil
}

// moveAgain is how long Move waits before it looks whether its request was stored.
const moveAgain = 20 * time.Millisecond

// Move asks the holder of an id to release it to the node named to, with or without the
// part after "#", or to the heir if to is empty. If the node named to does not wait
// for the id, another one gets it. Move returns when the request is stored. The error
// matches highlander.ErrNotHeld if nobody has the id.
func (c *Cluster) Move(ctx context.Context, id, to string) error {
	token := uint64(0) // of the lease that is to be released
	for {
		var request leasing.MoveRequest
		var refused error
		if err := c.ask(ctx, func() { request, refused = c.node.RequestMove(id, to) }); err != nil {
			return err
		}
		switch {
		case token != 0 && request.Token != token: // the holder has released it
			return nil
		case refused != nil:
			return refused
		case request.Stored:
			return nil
		}
		token = request.Token
		if err := c.swap(ctx, Record(request.Record.Encode())); err != nil {
			return err
		}
		if !retry.Sleep(ctx, moveAgain) {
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
