package cronline

import (
	"context"
	"time"
)

// ErrStopped is the cause with which a run is told to stop at an operator's request. Its text is
// part of the stored format: see [MeansStopped].
var ErrStopped error = stoppedError{}

// stoppedError matches context.Canceled, as every cause of a stop does.
type stoppedError struct{}

func (stoppedError) Error() string        { return "stopped by an operator" }
func (stoppedError) Is(target error) bool { return target == context.Canceled }

// MeansStopped decodes the error of a stored or reported run, and reports whether an operator has
// stopped that run. Neither format has another field that says so.
func MeansStopped(storedError string) bool { return storedError == ErrStopped.Error() }

// Attempt is what the context of one call of a job's function carries.
type Attempt struct {
	Tick         time.Time                   // in the job's zone
	OpenEnded    bool                        // see [Kind]
	OnStarted    func()                      // implements [ReportStarted]
	OnBackground func(error)                 // implements [GoOnInBackground]
	OnDetach     func(error) context.Context // implements [Detach]
	OnOutput     func(read func() string)    // implements [ShowOutput]
}

type attemptKey struct{}

// WithAttempt returns the context for one attempt of a job.
func WithAttempt(ctx context.Context, a Attempt) context.Context {
	return context.WithValue(ctx, attemptKey{}, a)
}

// AttemptOf returns the attempt that has ctx. Outside of a run it is zero.
func AttemptOf(ctx context.Context) Attempt {
	a, _ := ctx.Value(attemptKey{}).(Attempt)
	return a
}

// ReportStarted says that the command of the attempt that has ctx is running, or that its start
// hangs. A set starts only a few attempts at a time, so each of its jobs must call this. It does not
// block, and may be called again.
func ReportStarted(ctx context.Context) {
	if report := AttemptOf(ctx).OnStarted; report != nil {
		report()
	}
}

// GoOnInBackground makes err the result of the attempt that has ctx, although its function has not
// returned. The job's next tick no longer waits for it, but its lease does: the function is drained
// and told to stop like any run. It then returns nil if its work has ended by itself.
//
// GoOnInBackground does not block. Call it at most once, from the goroutine of the attempt.
func GoOnInBackground(ctx context.Context, err error) {
	if report := AttemptOf(ctx).OnBackground; report != nil {
		report(err)
	}
}

// Detach ends the attempt that has ctx as if its function had returned err. The function goes on to
// supervise the daemons that the attempt has left, and must return soon after the returned context ends:
// with the lease, or with [ErrStopped]. No tick, time-out, drain or move waits for that, and what the
// function then returns is ignored.
//
// Detach does not block. Call it at most once, from the goroutine of the attempt.
func Detach(ctx context.Context, err error) context.Context {
	if detach := AttemptOf(ctx).OnDetach; detach != nil {
		return detach(err)
	}
	return ctx
}

// ShowOutput lets the job store the last lines of the attempt that has ctx while it is going. read
// returns what the attempt has printed last. It is called from another goroutine, and must not block.
func ShowOutput(ctx context.Context, read func() string) {
	if show := AttemptOf(ctx).OnOutput; show != nil {
		show(read)
	}
}
