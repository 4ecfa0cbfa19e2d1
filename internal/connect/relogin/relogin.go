// Package relogin lets a login outlast the request that has begun it.
package relogin

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"highlander/internal/connect/redial"
)

// claimTime is how long the result of a login waits for a call of Connect.
const claimTime = time.Second

// Conns is a [redial.SlowConns] that runs one login at a time. If a login ended with its caller's context,
// each time-out would repeat it, and on a slow server none might ever finish.
type Conns[C any] struct {
	*redial.SlowConns[C]
	login   func(context.Context) (C, error)
	discard func(C)
	running sync.WaitGroup

	mu   sync.Mutex
	last *attempt[C] // nil before the first login
}

type attempt[C any] struct {
	ctx    context.Context // ends when the result is claimed or no longer wanted
	cancel context.CancelFunc
	claim  chan struct{} // whoever receives from it owns conn
	conn   C
	err    error
}

// New returns a Conns. login must limit its own time, and return soon after its context ends.
func New[C any](login func(context.Context) (C, error), discard func(C)) *Conns[C] {
	return &Conns[C]{SlowConns: redial.NewSlowConns(discard), login: login, discard: discard}
}

// Connect is [redial.SlowConns.Connect], except that the login continues if ctx ends.
func (c *Conns[C]) Connect(ctx context.Context) (C, error) {
	conn, err := c.SlowConns.Connect(ctx, c.await)
	if err == nil { // a kept connection may have answered first
		c.cancel()
	}
	return conn, err
}

func (c *Conns[C]) await(ctx context.Context) (none C, _ error) {
	for ctx.Err() == nil {
		a := c.joinOrStart()
		select {
		case <-a.claim:
			return a.conn, a.err
		case <-a.ctx.Done():
		case <-ctx.Done():
		}
	}
	return none, context.Cause(ctx)
}

func (c *Conns[C]) joinOrStart() *attempt[C] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || c.last.ctx.Err() != nil {
		a := &attempt[C]{claim: make(chan struct{})}
		a.ctx, a.cancel = context.WithCancel(context.Background())
		c.last = a
		c.running.Go(func() { c.run(a) })
	}
	return c.last
}

func (c *Conns[C]) run(a *attempt[C]) {
	defer a.cancel()
	if a.conn, a.err = c.login(a.ctx); a.ctx.Err() == nil {
		select {
		case a.claim <- struct{}{}:
			return
		case <-a.ctx.Done():
		case <-time.After(claimTime):
		}
	}
	if a.err == nil {
		c.discard(a.conn)
	}
}

func (c *Conns[C]) cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last != nil {
		c.last.cancel()
	}
}

// Close ends the login, closes the kept connections, and waits for that. No other method may be running.
func (c *Conns[C]) Close() {
	c.cancel()
	c.running.Wait()
	c.SlowConns.Close()
}

// LookupOf returns the lookup of the name in host:port, or nil if address contains no name.
func LookupOf(address string) redial.Lookup {
	host, _, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil {
		return nil
	}
	return func(ctx context.Context) ([]string, error) { return net.DefaultResolver.LookupHost(ctx, host) }
}
