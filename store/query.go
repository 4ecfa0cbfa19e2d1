package store

import (
	"context"
	"fmt"

	"highlander"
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

// Members returns the nodes that have called Acquire or been asked by a readiness probe, sorted by
// name. It answers from the same records as Holders.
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
			return
		}
		select {
		case c.asked <- struct{}{}:
		default:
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
	select {
	case <-c.asked:
	default:
	}
}
