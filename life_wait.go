package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// holderPollInterval is how often a node looks up the holder while its next step depends on it.
const holderPollInterval = 50 * time.Millisecond

// joining decides whether this node joins the queue for the lease.
func (l *life) joining() step {
	if l.ctx.Err() != nil {
		return l.end(l.interrupted())
	}
	l.show(Waiting, nil)
	l.waitingSince = time.Now()
	if err := l.checkEligibility(l.ctx); err != nil && l.ctx.Err() == nil {
		l.emit(EventIneligible, err)
		return l.ineligible(err, false)
	}
	return l.waiting
}

// withdraw releases the lease because the eligibility check has failed with err.
func (l *life) withdraw(err error) step {
	l.emit(EventIneligible, err)
	l.held.reason = cmp.Or(l.held.reason, ReasonIneligible)
	l.releaseLease()
	return l.ineligible(err, l.kind.job != nil)
}

// waiting asks for the lease until it has it.
func (l *life) waiting() step {
	if l.ctx.Err() != nil {
		return l.end(l.interrupted())
	}
	l.show(Waiting, nil)
	l.emit(EventWaiting, nil)
	h := &held{moving: make(chan struct{}, 1)}
	lease, err := l.acquire(h.askToMove)
	var check hooks.IneligibleError
	switch {
	case err == nil:
	case l.ctx.Err() != nil:
		return l.end(l.interrupted())
	case errors.As(err, &check):
		l.emit(EventIneligible, check.Err)
		return l.ineligible(check.Err, false)
	case errors.Is(err, ErrHeld):
		return l.end(err)
	default:
		return l.end(fmt.Errorf("highlander: child %q: acquire the lease: %w", l.spec.ID, err))
	}
	h.lease, h.since, h.givenUp = lease, time.Now(), make(chan struct{})
	l.held = h
	localLeases.add(l.localID())
	l.inheritFailure()
	l.emit(EventAcquired, nil)
	if l.finished != nil {
		return l.done
	}
	return l.starting
}

// inheritFailure begins the series of a new lease with the last failure of the id.
func (l *life) inheritFailure() {
	l.held.series = l.lastSeries.nextLease(l.held.lease.InheritedFailure()) // no other goroutine uses it yet
	l.held.update((*failureSeries).noteUnstuck)
}

// checkEligibility runs the eligibility check, if there is one. A child that is done needs none.
func (l *life) checkEligibility(ctx context.Context) error {
	if l.options.eligibility == nil || l.finished != nil {
		return nil
	}
	return l.eligibilityChecker.call(ctx)
}

// waitLeft returns how much is left of the time of WithMaxWait, and whether there is a limit.
func (l *life) waitLeft() (left time.Duration, limited bool) {
	if l.options.maxWait == nil || l.finished != nil {
		return 0, false
	}
	return max(0, *l.options.maxWait-time.Since(l.waitingSince)), true
}

// acquire waits for the lease. It leaves the queue with a [hooks.IneligibleError] when the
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
	l.beginWait()
	defer l.endWait()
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
	watching, stopWatching := context.WithCancel(l.ctx) // the program's check must not get ErrHeld as a cause
	if l.options.eligibility != nil && l.finished == nil {
		watchers.Go(func() { leave(l.watchEligibility(watching)) })
	}
	if left, limited := l.waitLeft(); limited {
		watchers.Go(func() { leave(l.watchHolder(watching, left)) })
		watchers.Go(func() { leave(l.watchLocalHolder(watching, left)) })
	}
	return ctx, func() {
		leave(nil)
		stopWatching()
		watchers.Wait()
	}
}

// watchEligibility returns when the eligibility check fails or ctx ends.
func (l *life) watchEligibility(ctx context.Context) error {
	for retry.Sleep(ctx, l.options.eligibility.Interval) {
		if err := l.checkEligibility(ctx); err != nil {
			return hooks.IneligibleError{Err: err}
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

// watchLocalHolder returns when another singleton of this node holds the id after delay, or ctx ends.
func (l *life) watchLocalHolder(ctx context.Context, delay time.Duration) error {
	if retry.Sleep(ctx, delay) && localLeases.awaitHolder(ctx, l.localID()) {
		return fmt.Errorf("%w by another call in this process: %s has %q", ErrHeld, l.node, l.spec.ID)
	}
	return nil
}

// checkEligibilityForRun is called by the goroutine of the job. That of Serve makes no check while
// the child runs.
func (s *Singleton) checkEligibilityForRun(ctx context.Context) error {
	if s.eligibilityChecker == nil {
		return nil
	}
	if err := s.eligibilityChecker.call(ctx); err != nil {
		return hooks.IneligibleError{Err: err}
	}
	return nil
}
