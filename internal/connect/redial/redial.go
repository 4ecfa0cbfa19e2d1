package redial

import (
	"cmp"
	"context"
	"net"
	"time"
)

const (
	// Interval is the time between two dials of a silent address.
	Interval = 500 * time.Millisecond

	// Limit is how long a dial waits for an answer. It leaves time for a resolver whose first name
	// server is down, which commonly costs 5 s.
	Limit = 10 * time.Second
)

// Dial is [net.Dialer.DialContext], repeated every [Interval] until a dial is accepted or refused,
// for at most [Limit].
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	conn, errs := Race[net.Conn]{
		Hosts:    1,
		Interval: Interval,
		Try: func(ctx context.Context, _ int) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		Discard: func(late net.Conn) { _ = late.Close() }, // nothing was sent on it
	}.Run(ctx)
	return conn, cmp.Or(errs...)
}

// Unreachable marks an error as a [net.Error]. Package store retries such errors quickly, and
// spaces out its requests only to a server that refuses them.
func Unreachable(err error) error { return unreachable{err} }

type unreachable struct{ error }

func (e unreachable) Unwrap() error { return e.error }
func (unreachable) Timeout() bool   { return false }
func (unreachable) Temporary() bool { return true }
