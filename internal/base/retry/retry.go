// Package retry has the pauses between requests that are retried.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// MaxChildBackoff is the default for the longest pause of a node whose child keeps failing. It applies
// to highlander.Serve, supervised singletons, jobs, named crontabs and "highlander elect".
const MaxChildBackoff = 30 * time.Second

// Backoff returns the pauses between retries: each is twice as long as the one before,
// from First up to Max. Each is shortened at random, by up to one half, so that nodes that have
// failed at once do not all try again at once. Only one goroutine may use a Backoff.
type Backoff struct {
	First, Max time.Duration

	last time.Duration
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.First), b.Max)
	return b.last/2 + rand.N(b.last/2+1)
}

// Sleep sleeps for the next pause. It returns false if ctx ended before.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset starts again with the first pause. Call it after a success.
func (b *Backoff) Reset() { b.last = 0 }

// Sleep returns true after d, or false as soon as ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
