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

// SharedLogin runs one login at a time, and lets the login continue after its caller has given up. If a login
// ended with its caller's context, each time-out would restart it, and on a slow server it might never
// finish.
type SharedLogin[C any] struct {
	login   func(context.Context) (C, error) // for Take; a Primary passes each login to take instead
	discard func(C)
	running sync.WaitGroup
	turn    sync.Mutex // held during a login, because a cancelled login may still be running

	mu   sync.Mutex
	last *pendingLogin[C] // nil before the first login
}

type pendingLogin[C any] struct {
	ctx    context.Context // ends when the result is claimed or no longer wanted
	cancel context.CancelFunc
	result chan loginResult[C]
}

// NewSharedLogin returns a SharedLogin. login must limit its own time, and return soon after its context ends.
func NewSharedLogin[C any](login func(context.Context) (C, error), discard func(C)) *SharedLogin[C] {
	return &SharedLogin[C]{login: login, discard: discard}
}

// Take returns a connection that then belongs to the caller. It comes from a new login, or from a login
// for which an earlier caller did not wait.
func (l *SharedLogin[C]) Take(ctx context.Context) (C, error) { return l.take(ctx, l.login) }

func (l *SharedLogin[C]) take(ctx context.Context, login func(context.Context) (C, error)) (none C, _ error) {
	for ctx.Err() == nil {
		p := l.joinOrStart(ctx, login)
		select {
		case r := <-p.result:
			return r.conn, r.err
		case <-p.ctx.Done():
		case <-ctx.Done():
		}
	}
	return none, context.Cause(ctx)
}

func (l *SharedLogin[C]) joinOrStart(ctx context.Context, login func(context.Context) (C, error)) *pendingLogin[C] {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || l.last.ctx.Err() != nil {
		p := &pendingLogin[C]{result: make(chan loginResult[C])}
		p.ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
		l.last = p
		l.running.Go(func() { l.run(p, login) })
	}
	return l.last
}

func (l *SharedLogin[C]) run(p *pendingLogin[C], login func(context.Context) (C, error)) {
	defer p.cancel()
	l.turn.Lock()
	conn, err := login(p.ctx)
	l.turn.Unlock()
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

// Cancel ends the login that is under way, or closes its unclaimed connection.
func (l *SharedLogin[C]) Cancel() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil {
		l.last.cancel()
	}
}

// Close ends the login and waits for that. No other method may be running.
func (l *SharedLogin[C]) Close() {
	l.Cancel()
	l.running.Wait()
}
