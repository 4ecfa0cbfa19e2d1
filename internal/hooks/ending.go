package hooks

import "context"

// Ending has the methods Done and Err of a highlander.Lease, which ends
// once. All methods may be called concurrently.
type Ending struct {
	ctx    context.Context
	finish context.CancelCauseFunc
}

// NewEnding returns the ending of a lease that is held.
func NewEnding() Ending {
	ctx, finish := context.WithCancelCause(context.Background())
	return Ending{ctx, finish}
}

// Finish ends the lease for a reason, unless it has ended.
func (e Ending) Finish(err error) { e.finish(err) }

// Bind returns a context that ends when ctx or the lease ends. It does not carry the values of ctx.
func (e Ending) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	bound, cancel := context.WithCancel(e.ctx)
	stop := context.AfterFunc(ctx, cancel)
	return bound, func() {
		stop()
		cancel()
	}
}

// Done is closed when the lease has ended.
func (e Ending) Done() <-chan struct{} { return e.ctx.Done() }

// Err returns why the lease has ended, or nil if it has not.
func (e Ending) Err() error { return context.Cause(e.ctx) }
