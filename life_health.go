package highlander

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"highlander/internal/child"
	"highlander/internal/retry"
)

// Defaults for fields of HealthCheck that are zero. They are those of Docker's HEALTHCHECK.
const (
	DefaultHealthInterval = 30 * time.Second
	DefaultHealthTimeout  = 30 * time.Second
	DefaultHealthRetries  = 3
)

// HealthCheck describes how to tell whether a running child does its work. The fields
// mean what they do in Docker's HEALTHCHECK.
type HealthCheck struct {
	// Check returns nil if the child is healthy. Required. It runs only on the node that
	// runs the child, concurrently with it, and FromContext finds the lease in its context.
	//
	// A call that panics or outlasts Timeout has failed. If it ignores its context, it is
	// left running, and may overlap with later calls.
	Check func(ctx context.Context) error

	// Interval is the time from the start of the child to the first check, and from the end
	// of each check to the next; DefaultHealthInterval if zero.
	Interval time.Duration

	// Timeout is how long one check may take; DefaultHealthTimeout if zero.
	Timeout time.Duration

	// Retries is how many consecutive failed checks make the child unhealthy;
	// DefaultHealthRetries if zero.
	Retries int

	// StartPeriod is how long the child may take to start. Checks that begin within it and
	// fail are ignored, until one has passed.
	StartPeriod time.Duration
}

// WithHealthCheck checks the child while it runs. An unhealthy child is told to stop with the
// cause [ErrUnhealthy]. When it has returned, the lease goes to another node if one waits;
// otherwise the child is restarted here. The child has not ended by itself, so this holds
// for every [ChildSpec.Restart], and for Run. It never makes Serve return [ErrTooManyRestarts].
//
// An unhealthy child that is still running after [ChildSpec.Shutdown] keeps the lease.
// [Status.Hung] reports it, and [WithExitOnOverrun] ends the process.
//
// A child that is stopping for another reason is not checked until its ChildSpec.Shutdown is up.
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

// startChecks starts checking the child, if there is a health check.
func (l *life) startChecks() {
	health := l.options.health
	if health == nil {
		return
	}
	countFrom := l.child.startedAt.Add(health.StartPeriod)
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.leaseContext()))
	results, ended := make(chan checkResult), make(chan struct{})
	go func() {
		defer close(ended)
		monitorHealth(ctx, l.healthChecker, health.Interval, countFrom, results)
	}()
	l.monitor = healthMonitor{results: results, stop: func() {
		cancel()
		<-ended
	}}
}

// stopChecks stops checking the child, and cancels a check in progress.
func (l *life) stopChecks() {
	if l.monitor.stop != nil {
		l.monitor.stop()
		l.monitor = healthMonitor{}
	}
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

// handlePassedCheck notes for how long the child has now been healthy.
func (l *life) handlePassedCheck() {
	l.child.passedAfter = time.Since(l.child.healthySince)
	l.child.checkFailing = false
	if l.child.passedAfter >= child.StableAfter {
		l.showStable()
	}
}

// handleFailedCheck reports a failed check, and marks the child as unhealthy if it was the
// last one allowed.
func (l *life) handleFailedCheck(failed checkResult) {
	l.child.checkFailing = true
	retries := l.options.health.Retries
	l.emit(EventCheckFailed, failed.err, slog.Int("failures", failed.inRow), slog.Int("retries", retries))
	if failed.inRow >= retries {
		l.stopChecks()
		l.child.unhealthy = failed.err
		l.emit(EventUnhealthy, failed.err)
	}
}
