package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"highlander/internal/child"
	"highlander/internal/retry"
)

// Defaults for fields of Eligibility that are zero.
const (
	DefaultEligibilityInterval = 5 * time.Second
	DefaultEligibilityTimeout  = 5 * time.Second
)

// holderPollInterval is how often a node looks up the holder while its next step depends on it.
const holderPollInterval = 50 * time.Millisecond

// Eligibility describes how to tell whether this node is able to run the child.
type Eligibility struct {
	// Check returns nil if this node can run the child. Required.
	//
	// A call that panics or outlasts Timeout has failed. If it ignores its context, it is
	// left running, and may overlap with later calls.
	Check func(ctx context.Context) error

	// Interval is the time from the end of one check to the next;
	// DefaultEligibilityInterval if zero.
	Interval time.Duration

	// Timeout is how long one check may take; DefaultEligibilityTimeout if zero.
	Timeout time.Duration
}

// WithEligibility makes this node wait for the lease only while a check passes. The check
// also runs before every start and restart of the child, so a slow one delays the hand-over.
// If it fails then, the node releases the lease. For a job of package cron it runs before each
// attempt, which another node then makes.
//
// The check does not run while the child works, and never stops it. To stop a running child on
// the same condition, use it in [WithHealthCheck] too.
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

// WithMaxWait makes Serve give up when it has waited d for the lease and another node holds it.
// The error matches [ErrHeld], or [ErrIneligible] if this node fails its eligibility check at that
// time. With zero it gives up as soon as it sees another holder: "skip it if it already runs".
// The time starts anew after each run of the child.
//
// Serve goes on waiting while the id is free, the cluster does not answer, or another
// Singleton on the same Cluster value holds the id. Use the context to limit that.
func WithMaxWait(d time.Duration) Option {
	return func(o *options) { o.maxWait = &d }
}

// checkEligibility runs the eligibility check, if there is one. A child that is done needs none.
func (l *life) checkEligibility(ctx context.Context) error {
	if l.options.eligibility == nil || l.finished != nil {
		return nil
	}
	return l.eligibilityChecker.call(ctx)
}

// recordIneligibility puts the id into the status of the cluster if no node has been eligible since
// Serve was called. A cluster lists only ids that have had a lease, so this node takes one and
// releases it, without running the child.
func (l *life) recordIneligibility(cause error) {
	if _, ok := l.cluster.(Inspector); !ok || l.isRecorded || l.options.maxWait != nil {
		return
	}

	ctx, cancel := context.WithTimeout(l.ctx, releaseWithin)
	defer cancel()
	lease, err := l.cluster.Acquire(ctx, l.spec.ID, AcquireOptions{})
	if err != nil {
		return
	}
	l.isRecorded = true
	l.held = &held{lease: lease}
	l.inheritFailure()
	if valueOf(l.held.snapshot().last).InRow == 0 { // otherwise an eligible node may only be backing off
		l.recordFailure(cause, (*failureSeries).noteUncounted)
	}
	l.held.setCondition(ReasonIneligible)
	_ = l.release(releaseWithin) // the cluster goes on trying
	l.held = nil
}

// waitLeft returns how much is left of the time of WithMaxWait, and whether there is a limit.
func (l *life) waitLeft() (left time.Duration, limited bool) {
	if l.options.maxWait == nil || l.finished != nil {
		return 0, false
	}
	return max(0, *l.options.maxWait-time.Since(l.waitingSince)), true
}

// acquire waits for the lease. It leaves the queue with a [child.IneligibleError] when the
// eligibility check fails, and with ErrHeld when the time of WithMaxWait is up.
func (l *life) acquire(onMove func()) (Lease, error) {
	ctx := l.ctx
	if l.options.eligibility != nil || l.options.maxWait != nil { // otherwise save the memory: a node may wait for 100,000 ids
		var stop func()
		ctx, stop = l.watchWhileWaiting()
		defer stop()
	}

	opts := AcquireOptions{Meta: l.spec.Meta, StopWithin: l.stopWithin(), OnMove: onMove, Placement: l.placement()}
	if l.finished != nil { // it would stop a running child only to run none
		opts.Placement.PreemptAfter, opts.Placement.Spread = 0, false
	}
	lease, err := l.cluster.Acquire(ctx, l.spec.ID, opts)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return lease, err
}

// watchWhileWaiting returns a context that ends when this node has to leave the queue, with the
// reason as its cause. stop returns when the goroutines that watch for that have ended.
func (l *life) watchWhileWaiting() (_ context.Context, stop func()) {
	var watchers sync.WaitGroup
	ctx, leave := context.WithCancelCause(l.ctx)
	if l.options.eligibility != nil && l.finished == nil {
		watchers.Go(func() { leave(l.watchEligibility(ctx)) })
	}
	if left, limited := l.waitLeft(); limited {
		watchers.Go(func() { leave(l.watchHolder(ctx, left)) })
	}
	return ctx, func() {
		leave(nil)
		watchers.Wait()
	}
}

// watchEligibility returns when the eligibility check fails or ctx ends.
func (l *life) watchEligibility(ctx context.Context) error {
	for retry.Sleep(ctx, l.options.eligibility.Interval) {
		if err := l.checkEligibility(ctx); err != nil {
			return child.IneligibleError{Err: err}
		}
	}
	return nil
}

// watchHolder returns when another node holds the id after delay, or ctx ends.
func (l *life) watchHolder(ctx context.Context, delay time.Duration) error {
	for ; retry.Sleep(ctx, delay); delay = holderPollInterval {
		if holder, err := l.cluster.Lookup(ctx, l.spec.ID); err == nil && holder.Node != l.node {
			return fmt.Errorf("%w by another node: %s has %q", ErrHeld, holder.Node, l.spec.ID)
		}
	}
	return nil
}

// lookup asks the cluster who holds the id, and does not wait long for the answer.
func (l *life) lookup() (Holder, error) {
	ctx, cancel := context.WithTimeout(l.ctx, lookupWithin)
	defer cancel()
	return l.cluster.Lookup(ctx, l.spec.ID)
}
