package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/base/safeerr"
)

// Defaults for fields of HealthCheck that are zero. Docker's HEALTHCHECK has the same defaults.
const (
	DefaultHealthInterval = 30 * time.Second
	DefaultHealthTimeout  = 30 * time.Second
	DefaultHealthRetries  = 3
)

// HealthCheck describes how to tell whether a running child is healthy. Pass it to
// [WithHealthCheck]. The fields have the same meaning as in Docker's HEALTHCHECK.
type HealthCheck struct {
	// Check returns nil if the child is healthy. It is required. It is called only on the node that
	// runs the child, concurrently with the child. Pass ctx to [FromContext] to get the child's
	// lease.
	//
	// A call that panics or takes longer than Timeout counts as failed. A call that ignores the end
	// of ctx is left running, and may overlap with later calls.
	Check func(ctx context.Context) error

	// Interval is the time from the start of the child to the first check, and from the end
	// of each check to the next; DefaultHealthInterval if zero.
	Interval time.Duration

	// Timeout is how long one check may take; DefaultHealthTimeout if zero.
	Timeout time.Duration

	// Retries is how many consecutive failed checks make the child unhealthy;
	// DefaultHealthRetries if zero.
	Retries int

	// StartPeriod is how long the child may take to start. A failed check does not count towards
	// Retries if it began within this period and no check has passed yet. If StartPeriod is zero,
	// every failed check counts.
	StartPeriod time.Duration
}

// WithHealthCheck checks the health of the child while it runs. An unhealthy child is told to stop
// with the cause [ErrUnhealthy]. When the child has returned, the lease goes to a standby if there
// is one; otherwise the child is restarted on this node. This applies to every [ChildSpec.Restart]
// and to [Run], because the child has not ended by itself. Failed checks never make
// [Singleton.Serve] return [ErrTooManyRestarts].
//
// If an unhealthy child is still running after [ChildSpec.Shutdown], this node keeps the lease and
// sets [Status.Hung]. With [WithExitOnOverrun], the process exits instead.
//
// Checks pause when the child is told to stop for another reason. They resume if the child is still
// running after ChildSpec.Shutdown.
//
// If the child is a [Supervisor], the check covers the supervisor as a whole. When the supervisor
// restarts one of its children, [HealthCheck.StartPeriod] does not begin again, and the check of
// [WithEligibility] does not run.
func WithHealthCheck(check HealthCheck) Option {
	check.Interval = cmp.Or(check.Interval, DefaultHealthInterval)
	check.Timeout = cmp.Or(check.Timeout, DefaultHealthTimeout)
	check.Retries = cmp.Or(check.Retries, DefaultHealthRetries)
	return func(o *options) { o.health = &check }
}

func (h *HealthCheck) validate() error {
	if h.Check == nil {
		return errors.New("HealthCheck.Check is nil; a function is required")
	}
	return cmp.Or(
		notNegative("HealthCheck.Interval", h.Interval),
		notNegative("HealthCheck.Timeout", h.Timeout),
		notNegative("HealthCheck.Retries", h.Retries),
		notNegative("HealthCheck.StartPeriod", h.StartPeriod),
	)
}

// Defaults for fields of Eligibility that are zero.
const (
	DefaultEligibilityInterval = 5 * time.Second
	DefaultEligibilityTimeout  = 5 * time.Second
)

// Eligibility describes how to tell whether this node is able to run the child. Pass it to
// [WithEligibility].
type Eligibility struct {
	// Check returns nil if this node can run the child. It is required.
	//
	// A call that panics or takes longer than Timeout counts as failed. A call that ignores the end
	// of ctx is left running, and may overlap with later calls.
	Check func(ctx context.Context) error

	// Interval is the time from the end of one check to the next;
	// DefaultEligibilityInterval if zero. A node that has just given up a job
	// because of a failed check repeats the check sooner at first.
	Interval time.Duration

	// Timeout is how long one check may take; DefaultEligibilityTimeout if zero.
	Timeout time.Duration
}

// WithEligibility makes this node wait for the lease only while e.Check passes. The check also runs
// before every start and restart of the child, so a slow check delays a hand-over. If the check
// fails at that point, the node releases the lease. For a job of package cron, the check runs
// before each attempt of a run; if it fails, the node leaves the attempt to another node.
//
// The check does not run while the child works, and never stops the child. To stop a running child
// on the same condition, pass the same function to [WithHealthCheck] too.
func WithEligibility(e Eligibility) Option {
	e.Interval = cmp.Or(e.Interval, DefaultEligibilityInterval)
	e.Timeout = cmp.Or(e.Timeout, DefaultEligibilityTimeout)
	return func(o *options) { o.eligibility = &e }
}

func (e *Eligibility) validate() error {
	if e.Check == nil {
		return errors.New("Eligibility.Check is nil; a function is required")
	}
	return cmp.Or(notNegative("Eligibility.Interval", e.Interval), notNegative("Eligibility.Timeout", e.Timeout))
}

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

// healthMonitor checks one run of the child, in a goroutine of its own. The zero value
// checks nothing.
type healthMonitor struct {
	results chan checkResult
	stop    func() // returns when the goroutine has ended
}

// checkResult is a health check that has passed, or has failed and counts.
type checkResult struct {
	err   error
	inRow int // of failures
}

// monitorHealth sends the checks that count to results, until ctx ends. countFrom is the end of
// the start period.
func monitorHealth(ctx context.Context, c *checker, interval time.Duration, countFrom time.Time, results chan<- checkResult) {
	inRow := 0
	for retry.Sleep(ctx, interval) {
		counts := !time.Now().Before(countFrom)
		err := c.call(ctx)
		switch {
		case err == nil:
			inRow, countFrom = 0, time.Time{}
		case counts:
			inRow++
		default:
			continue
		}

		select {
		case results <- checkResult{err: err, inRow: inRow}:
		case <-ctx.Done():
		}
	}
}
