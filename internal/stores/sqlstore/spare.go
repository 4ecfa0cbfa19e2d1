package sqlstore

import (
	"context"
	"sync"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/hooks"
)

// OfferSpare offers a spare connection to a statement that has waited long enough for the node's main
// connection: a renewal must not wait for a statement that hangs. The statement keeps waiting for the
// main connection too, since a slow or full server may not give it another. Call stop when it has either.
//
// A standby gets no spare connection, as no child depends on it. Nor does a node whose server is
// known to be slow or full.
func OfferSpare[C any](ctx context.Context, ttl time.Duration, primary *redial.Primary[C], acquire func(context.Context) (C, error), release func(C)) (_ <-chan C, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	offered, done := make(chan C), make(chan struct{})
	timer := time.AfterFunc(min(ttl/32, time.Second), func() {
		defer close(done)
		if hooks.IsStandby(ctx) || primary.IsStrained() {
			return
		}
		conn, err := acquire(ctx)
		if err != nil {
			return
		}
		select {
		case offered <- conn:
		case <-ctx.Done():
			release(conn)
		}
	})
	return offered, sync.OnceFunc(func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	})
}
