package redial

import (
	"context"
	"sync"
	"time"
)

// The result of a login waits this long for a caller, who may have to wait for another login first.
const (
	unclaimedConnTime  = 10 * time.Second
	unclaimedErrorTime = time.Second
)

// Logins runs one login at a time, which outlasts its caller. If a login ended with its caller's context,
// each time-out would repeat it, and on a slow server none might ever finish.
type Logins[C any] struct {
	login   func(context.Context) (C, error)
	discard func(C)
	running sync.WaitGroup

	mu   sync.Mutex
	last *pendingLogin[C] // nil before the first login
}

type pendingLogin[C any] struct {
	ctx    context.Context // ends when the result is claimed or no longer wanted
	cancel context.CancelFunc
	result chan loginResult[C]
}

// NewLogins returns a Logins. login must limit its own time, and return soon after its context ends.
func NewLogins[C any](login func(context.Context) (C, error), discard func(C)) *Logins[C] {
	return &Logins[C]{login: login, discard: discard}
}

// Take returns a connection that then belongs to the caller. It comes from a new login, or from a login
// for which an earlier caller did not wait.
func (l *Logins[C]) Take(ctx context.Context) (none C, _ error) {
	for ctx.Err() == nil {
		p := l.joinOrStart(ctx)
		select {
		case r := <-p.result:
			return r.conn, r.err
		case <-p.ctx.Done():
		case <-ctx.Done():
		}
	}
	return none, context.Cause(ctx)
}

func (l *Logins[C]) joinOrStart(ctx context.Context) *pendingLogin[C] {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || l.last.ctx.Err() != nil {
		p := &pendingLogin[C]{result: make(chan loginResult[C])}
		p.ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
		l.last = p
		l.running.Go(func() { l.run(p) })
	}
	return l.last
}

func (l *Logins[C]) run(p *pendingLogin[C]) {
	defer p.cancel()
	conn, err := l.login(p.ctx)
	wait := unclaimedConnTime
	if err != nil {
		wait = unclaimedErrorTime
	}
	if p.ctx.Err() == nil {
		select {
		case p.result <- loginResult[C]{conn, err}:
			return
		case <-p.ctx.Done():
		case <-time.After(wait):
		}
	}
	if err == nil {
		l.discard(conn)
	}
}

func (l *Logins[C]) cancel() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil {
		l.last.cancel()
	}
}

// Close ends the login and waits for that. No other method may be running.
func (l *Logins[C]) Close() {
	l.cancel()
	l.running.Wait()
}

// Reconnector combines [SlowConns] and [Logins] for a store that needs one connection at a time.
type Reconnector[C any] struct {
	*SlowConns[C]
	logins *Logins[C]
}

// NewReconnector returns a Reconnector. Its arguments are those of [NewLogins].
func NewReconnector[C any](login func(context.Context) (C, error), discard func(C)) *Reconnector[C] {
	return &Reconnector[C]{NewSlowConns(discard), NewLogins(login, discard)}
}

// Connect is [SlowConns.Connect], except that the login continues if ctx ends.
func (r *Reconnector[C]) Connect(ctx context.Context) (C, error) {
	conn, err := r.SlowConns.Connect(ctx, r.logins.Take)
	if err == nil { // a kept connection may have answered first
		r.logins.cancel()
	}
	return conn, err
}

// Close ends the login, closes the kept connections, and waits for that. No other method may be running.
func (r *Reconnector[C]) Close() {
	r.logins.Close()
	r.SlowConns.Close()
}
