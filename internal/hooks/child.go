package hooks

import (
	"context"
	"time"
)

const (
	// ExitMargin is how long before the end of its lease a child must have returned, or else
	// highlander.WithExitOnOverrun ends the process.
	ExitMargin = 200 * time.Millisecond

	// LongestDuration stands in for longer settings, so that adding them up cannot overflow.
	LongestDuration = 100 * 365 * 24 * time.Hour
)

// FinalError is the error of a child that has failed and must not run again, whatever its
// ChildSpec.Restart. Its lease ends as failed, even if the singleton is shutting down.
type FinalError struct{ Err error }

func (e FinalError) Error() string { return e.Err.Error() }
func (e FinalError) Unwrap() error { return e.Err }

// Command is a Service that runs a process. Evidence has an internal type, so no program's own
// service is a Command by accident.
type Command interface {
	// KillMargin returns the part of ChildSpec.Shutdown that is reserved for killing the process.
	KillMargin() time.Duration

	// Evidence returns the end of the output of the current run. The singleton needs it for an unhealthy
	// child, which has returned no [OutputError]. It is called while Serve runs, and must not block.
	Evidence() Evidence
}

// Elector is a Service that runs no work, and only answers that its node leads. Its singleton words
// the log accordingly.
type Elector interface {
	// AnswersWhoLeads only marks the type.
	AnswersWhoLeads()
}

// Holder is the singleton above a child, during one lease.
type Holder interface {
	// SetStuck implements the function [SetStuck]. It may be called concurrently.
	SetStuck(err error)

	// SetTrial has the singleton ask isTry at each further failure during this lease. The failure of a
	// try is shown, but does not count towards a crash loop, since the old release goes on working.
	SetTrial(isTry func() bool)

	// ConfirmLease implements the function [ConfirmLease]. It may be called concurrently.
	ConfirmLease(ctx context.Context) bool
}

type holderKey struct{}

// WithHolder returns the context for a child of h.
func WithHolder(ctx context.Context, h Holder) context.Context {
	return context.WithValue(ctx, holderKey{}, h)
}

// HolderOf returns the innermost Holder of ctx, or nil outside of a child.
func HolderOf(ctx context.Context) Holder {
	h, _ := ctx.Value(holderKey{}).(Holder)
	return h
}

// SetStuck shows in the status of an id why its child cannot do its work. ctx is the child's context.
// The error is shown until the child returns, or calls SetStuck with nil.
func SetStuck(ctx context.Context, err error) {
	if h := HolderOf(ctx); h != nil {
		h.SetStuck(err)
	}
}

// ConfirmLease calls [Lease.Confirm] on the lease of the child that ctx belongs to. A child calls it before
// it starts work on its own initiative. If the lease is lost, ConfirmLease waits until ctx has ended or the
// singleton has given the lease up, and then returns false. Outside of a child it returns true.
func ConfirmLease(ctx context.Context) bool {
	h := HolderOf(ctx)
	return h == nil || h.ConfirmLease(ctx)
}
