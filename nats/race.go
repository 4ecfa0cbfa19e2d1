package nats

import (
	"context"
	"time"
)

// race is a series of overlapping attempts, of which the first that succeeds counts. One that
// hangs delays the others only by the interval, and one that is merely slow can still win.
type race[T any] struct {
	attempts int
	interval time.Duration // between two starts, unless an attempt fails earlier
	try      func(ctx context.Context, attempt int) (T, error)
	discard  func(T) // releases the result of an attempt that came too late; may be nil

	stopAtError bool // the first error ends the race
}

// run returns the winner's result, or the errors in the order in which they occurred. All
// attempts have returned by then.
func (r race[T]) run(ctx context.Context) (winner T, errs []error) {
	type result struct {
		value T
		err   error
	}
	results := make(chan result)
	started, running := 0, 0

	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range running {
			if late := <-results; late.err == nil && r.discard != nil {
				r.discard(late.value)
			}
		}
	}()

	for {
		if started < r.attempts {
			go func(attempt int) {
				value, err := r.try(ctx, attempt)
				results <- result{value, err}
			}(started)
			started++
			running++
		}
		select {
		case <-time.After(r.interval):
		case done := <-results:
			running--
			if done.err == nil {
				return done.value, nil
			}
			errs = append(errs, done.err)
			if r.stopAtError || len(errs) == r.attempts || ctx.Err() != nil {
				return winner, errs
			}
		}
	}
}
