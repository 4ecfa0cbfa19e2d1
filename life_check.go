package highlander

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"highlander/internal/safeerr"
)

// maxHungCalls is how many calls of one check may be running after their time-out. A call
// that is stuck on a dead mount occupies a thread, so they must not pile up without limit.
const maxHungCalls = 100

var errCheckGoexit = errors.New("the check called runtime.Goexit, as t.FailNow does")

// checker calls a health or eligibility check. Only one goroutine at a time may use it.
type checker struct {
	check   func(context.Context) error
	timeout time.Duration
	calls   []chan struct{} // each is closed when its call has returned
}

// call runs the check once. It returns when the check does, the time-out expires or ctx ends.
func (c *checker) call(ctx context.Context) error {
	c.calls = slices.DeleteFunc(c.calls, func(returned chan struct{}) bool { return isClosed(returned) })
	if len(c.calls) >= maxHungCalls {
		return fmt.Errorf("%d earlier calls of the check have not returned", len(c.calls))
	}

	timedOut := fmt.Errorf("the check timed out after %v: %w", c.timeout, context.DeadlineExceeded)
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, timedOut)
	defer cancel()

	returned := make(chan struct{})
	c.calls = append(c.calls, returned)
	err := errCheckGoexit
	go func() {
		defer close(returned)
		defer func() {
			if value := recover(); value != nil {
				err = &PanicError{Value: value, Stack: debug.Stack()}
			}
		}()
		err = safeerr.Of(c.check(ctx))
	}()

	select {
	case <-returned:
	case <-ctx.Done():
	}
	if ctx.Err() != nil { // also if the check returned nil because its context ended
		return context.Cause(ctx)
	}
	return err
}

// wait waits until all calls have returned, but not beyond deadline. c may be nil.
func (c *checker) wait(deadline time.Time) {
	if c == nil {
		return
	}
	for _, returned := range c.calls {
		select {
		case <-returned:
		case <-time.After(time.Until(deadline)):
			return
		}
	}
}
