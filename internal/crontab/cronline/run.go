package cronline

import (
	"context"
	"strings"
	"time"
)

// ErrStopped is the context.Cause of a run that an operator has stopped. Its text must not change,
// because it is part of the stored format: see [MeansStopped].
var ErrStopped error = stoppedError{}

// stoppedError is the type of ErrStopped. It matches context.Canceled, like the causes of a
// shutdown or a lost lease.
type stoppedError struct{}

func (stoppedError) Error() string        { return "stopped by an operator" }
func (stoppedError) Is(target error) bool { return target == context.Canceled }

// MeansStopped reports whether the error text of a run says that an operator has stopped the run.
// The text has to be compared, because neither a job's saved state nor the messages between its
// holders have a field for this.
func MeansStopped(storedError string) bool { return strings.HasPrefix(storedError, ErrStopped.Error()) }

// Attempt is the value that the context of each call of cron.Job.Run carries. Its functions let the
// call notify the job's holder.
type Attempt struct {
	Tick         time.Time                   // the planned time of the run, in the job's zone
	OpenEnded    bool                        // the run may last until it is stopped: see [Kind]
	OnStarted    func()                      // implements [ReportStarted]
	OnBackground func(error)                 // implements [GoOnInBackground]
	OnDetach     func(error) context.Context // implements [Detach]
	OnOutput     func(read func() string)    // implements [ShowOutput]
}

type attemptKey struct{}

// WithAttempt returns a context that carries a, for one call of cron.Job.Run.
func WithAttempt(ctx context.Context, a Attempt) context.Context {
	return context.WithValue(ctx, attemptKey{}, a)
}

// AttemptOf returns the Attempt that [WithAttempt] has put into ctx, or the zero Attempt outside of
// a run.
func AttemptOf(ctx context.Context) Attempt {
	a, _ := ctx.Value(attemptKey{}).(Attempt)
	return a
}

// ReportStarted tells the crontab's queue that the attempt whose context is ctx has started its
// command, or has waited too long for the command to start. Every job of a crontab must call it,
// because the queue lets only a few attempts at a time start their commands, and counts an attempt
// as starting until this call. It does not block, and may be called more than once.
func ReportStarted(ctx context.Context) {
	if report := AttemptOf(ctx).OnStarted; report != nil {
		report()
	}
}

// GoOnInBackground records err as the result of the attempt whose context is ctx, although Job.Run
// has not returned, because the command has left background processes. The job's next tick can then
// start while Job.Run continues. But the lease is released only after Job.Run has returned: at a
// shutdown or a move, Job.Run gets Job.Drain and is then told to stop, like any run. Job.Run should
// return nil if the background processes have ended by themselves.
//
// GoOnInBackground does not block. Call it at most once, from the goroutine of the attempt.
func GoOnInBackground(ctx context.Context, err error) {
	if report := AttemptOf(ctx).OnBackground; report != nil {
		report(err)
	}
}

// Detach ends the attempt whose context is ctx as if Job.Run had returned err. Job.Run continues,
// to supervise the daemons that the command has left. It must return soon after the returned
// context ends, which happens when the holder stops, or with the cause [ErrStopped]. Ticks, moves
// and Job.Drain do not wait for the daemons, Job.Timeout does not apply to them, and what Job.Run
// finally returns is ignored.
//
// Detach does not block. Call it at most once, from the goroutine of the attempt.
func Detach(ctx context.Context, err error) context.Context {
	if detach := AttemptOf(ctx).OnDetach; detach != nil {
		return detach(err)
	}
	return ctx
}

// ShowOutput registers a function that returns the latest output of the attempt whose context is
// ctx, so that the job can save the last lines while the attempt is running. read is called from
// another goroutine, and must not block.
func ShowOutput(ctx context.Context, read func() string) {
	if show := AttemptOf(ctx).OnOutput; show != nil {
		show(read)
	}
}
