package redial

import (
	"context"
	"time"
)

// Race tries hosts in turn, one every Interval, until an attempt succeeds or every host has failed.
// Attempts overlap, so a hung one delays the others only by the interval, and a slow one can still
// win.
type Race[T any] struct {
	// Hosts is the number of hosts, at least 1. They are numbered from 0 in the order of preference.
	Hosts int

	// Interval is the time between the starts of two attempts. After a failure, a host that has not
	// been tried yet starts at once.
	Interval time.Duration

	// Try makes one attempt. It is called concurrently, and must return soon after ctx ends.
	Try func(ctx context.Context, host int) (T, error)

	// MayRetry reports whether a host that has been tried gets another attempt. If not, its turn
	// passes to the next host. Nil means always.
	MayRetry func(Host) bool

	// Discard releases the result of an attempt that succeeds too late. It may be nil.
	Discard func(T)
}

// Host is the state of one host in a [Race].
type Host struct {
	Running int   // attempts that have not returned
	Err     error // of the last attempt that has failed; nil if none has
}

// Stagger returns the interval at which each of the hosts is tried about once a second. With many
// hosts it is longer, so that the preferred host usually answers before the next one is tried.
func Stagger(hosts int) time.Duration {
	return max(time.Second/time.Duration(hosts), 250*time.Millisecond)
}

// Run returns the winner's result, or else the first error of each host, in the order in which they
// occurred. It cancels the other attempts and waits for them. Only ctx limits its time.
func (r Race[T]) Run(ctx context.Context) (winner T, errs []error) {
	type result struct {
		host  int
		value T
		err   error
	}
	results := make(chan result)
	hosts := make([]Host, r.Hosts)
	turn, running := 0, 0 // turn%r.Hosts is the next host

	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range running {
			if late := <-results; late.err == nil && r.Discard != nil {
				r.Discard(late.value)
			}
		}
	}()

	startNext := func() {
		for range hosts {
			host, untried := turn%r.Hosts, turn < r.Hosts
			turn++
			if untried || r.MayRetry == nil || r.MayRetry(hosts[host]) {
				hosts[host].Running++
				running++
				go func() {
					value, err := r.Try(ctx, host)
					results <- result{host, value, err}
				}()
				return
			}
		}
	}

	// The end of ctx needs no case: it makes every attempt fail.
	next := time.NewTimer(0)
	defer next.Stop()
	for len(errs) < r.Hosts {
		select {
		case <-next.C:
			startNext()
			next.Reset(r.Interval)
		case done := <-results:
			host := &hosts[done.host]
			host.Running--
			running--
			if done.err == nil {
				return done.value, nil
			}
			if host.Err == nil {
				errs = append(errs, done.err)
			}
			host.Err = done.err
			if turn < r.Hosts {
				next.Reset(0)
			}
		}
	}
	return winner, errs
}
