package highlander

import (
	"context"
	"errors"
	"runtime/debug"
	"time"

	"highlander/internal/child"
	"highlander/internal/safeerr"
)

// childRun is one run of the child of a singleton or supervisor, in a goroutine of its own.
type childRun struct {
	ctx        context.Context         // of the child
	cancel     context.CancelCauseFunc // of ctx
	returned   chan struct{}           // closed when the child has returned
	returnedAt time.Time               // valid once returned is closed
	err        error                   // the child's error; valid once returned is closed

	// For the goroutine of Serve.
	told         bool // the child was told to stop
	startedAt    time.Time
	healthySince time.Time     // the start, or the last failure of a supervised child within it
	bestBefore   time.Duration // the longest healthy time before healthySince
	givenUp      bool          // a supervisor within it has given up, so it is healthy no more
	passedAfter  time.Duration // from healthySince to the last health check that passed
	checkFailing bool          // a health check has failed since then
	unhealthy    error         // why the child is unhealthy; nil if it is not
}

// newChildRun prepares a run. Its context has the values of ctx, but does not end with it: it
// ends when the child is told to stop, with a cause.
func newChildRun(ctx context.Context) *childRun {
	now := time.Now()
	r := &childRun{returned: make(chan struct{}), startedAt: now, healthySince: now}
	r.ctx, r.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return r
}

// serve calls the child and notes what it returned or panicked with.
func (r *childRun) serve(service Service) {
	defer close(r.returned)
	defer r.cancel(nil) // ends goroutines that the child left running
	r.err = errGoexit
	defer func() {
		if value := recover(); value != nil {
			r.err = &PanicError{Value: value, Stack: debug.Stack()}
		}
		r.returnedAt = time.Now()
	}()
	r.err = safeerr.Of(service.Serve(r.ctx))
}

// stop tells the child to stop and reports whether this was the first time. The
// child sees the first cause only.
func (r *childRun) stop(cause error) (first bool) {
	r.cancel(cause)
	first, r.told = !r.told, true
	return first
}

func (r *childRun) hasReturned() bool { return isClosed(r.returned) }

// endedCleanly reports whether a child that has returned did so by itself, and without an error.
func (r *childRun) endedCleanly() bool { return r.err == nil && !r.told }

// healthyFor returns for how long a child that has returned did its work. Health checks take
// time to give up on a child, and that time does not count.
func (r *childRun) healthyFor() time.Duration {
	if handOver, ok := errors.AsType[child.HandOverError](r.err); ok {
		return handOver.HealthyFor
	}
	return r.healthyUntil(r.returnedAt)
}

// healthyUntil returns the longest time before end in which the child was healthy.
func (r *childRun) healthyUntil(end time.Time) time.Duration {
	switch {
	case r.givenUp:
		return r.bestBefore
	case r.checkFailing:
		return max(r.bestBefore, r.passedAfter)
	}
	return max(r.bestBefore, end.Sub(r.healthySince))
}

// noteTreeFailure ends a healthy time, because a supervised child has failed. Otherwise a tree that
// restarts a child for a minute would count as healthy.
func (r *childRun) noteTreeFailure(now time.Time, givenUp bool) {
	r.bestBefore = r.healthyUntil(now)
	r.healthySince, r.passedAfter, r.givenUp = now, 0, givenUp
}

// isDone reports whether a child that has ended by itself with err is done.
func (k childKind) isDone(restart Restart, err error) bool {
	return restart == Temporary || (restart == Transient && err == nil) || k.isFinal(err)
}

// isFinal reports whether a child that has failed with err must not run again. A function that
// passes on the error of a supervisor has merely failed.
func (k childKind) isFinal(err error) bool {
	if k.supervisor != nil {
		_, done := err.(doneError) //nolint:errorlint // an escalation may wrap one
		return done
	}
	return errors.As(err, new(child.FinalError))
}

var (
	errReturned = errors.New("the child returned without an error, but is to run all the time")
	errGoexit   = errors.New("the child called runtime.Goexit, as t.FailNow does")
)
