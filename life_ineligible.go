package highlander

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// An ineligible node records its error when it has seen no holder for vacantChecks intervals of its check,
// or for maxVacantTime. So the restart of the only eligible node leaves no record, and the error is still
// there in time for the message about the missing holder.
const (
	vacantChecks  = 3
	maxVacantTime = 15 * time.Second
)

// ineligible returns the state that stays out of the queue until the eligibility check passes.
// err is the last result of the check.
func (l *life) ineligible(err error) step {
	return func() step {
		l.show(Ineligible, nil)
		interval := l.options.eligibility.Interval
		var heldAt time.Time // when this node last saw a holder
		isRecorded := false  // since then
		for err != nil {
			pause := interval
			if left, limited := l.waitLeft(); limited {
				if left == 0 {
					return l.end(fmt.Errorf("%w for child %q: %w", ErrIneligible, l.spec.ID, failure(err)))
				}
				pause = min(pause, left)
			}
			if !retry.Sleep(l.ctx, pause) {
				return l.end(l.interrupted())
			}
			if err = l.checkEligibility(l.ctx); l.ctx.Err() != nil {
				return l.end(l.interrupted())
			}

			isDue := err != nil && !isRecorded && time.Since(heldAt) >= min(vacantChecks*interval, maxVacantTime)
			switch holder, lookupErr := l.lookup(); {
			case errors.Is(lookupErr, ErrClosed): // no Acquire is there to notice
				return l.end(fmt.Errorf("highlander: child %q: %w", l.spec.ID, ErrClosed))
			case lookupErr == nil && time.Since(holder.Since) > requestTimeout: // a shorter lease may be another node's record
				heldAt, isRecorded = time.Now(), false
			case errors.Is(lookupErr, ErrNotHeld) && isDue:
				isRecorded = l.recordIneligibility(err)
			}
		}
		l.emit(EventEligible, nil)
		return l.waiting
	}
}

// recordIneligibility shows the error of the eligibility check in the status of an id that has no holder,
// and reports whether it did. Only a holder can write there, so this node takes the lease and releases it,
// without running the child.
func (l *life) recordIneligibility(cause error) bool {
	_, hasStatus := l.cluster.(Inspector)
	if !hasStatus || l.options.maxWait != nil || errors.As(cause, new(hooks.AsideError)) {
		return false
	}

	ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
	defer cancel()
	lease, err := l.cluster.Acquire(ctx, l.spec.ID, AcquireOptions{})
	if err != nil {
		return false
	}
	l.held = &held{lease: lease}
	l.inheritFailure()
	if !l.isFailingElsewhere(ctx, valueOf(l.held.snapshot().last).Failure) {
		l.recordFailure(cause, (*failureSeries).noteUncounted)
	}
	l.held.setCondition(ReasonIneligible)
	_ = l.release() // the cluster goes on trying
	l.held = nil
	return true
}

// isFailingElsewhere reports whether last is a current failure of another node that may still be up. That
// node may be eligible and only backing off, so its error must stay in the status.
func (l *life) isFailingElsewhere(ctx context.Context, last Failure) bool {
	if last.InRow == 0 || last.Node == l.node {
		return false
	}
	lister, ok := l.cluster.(MemberLister)
	if !ok {
		return true
	}
	members, err := lister.Members(ctx)
	return err != nil || slices.ContainsFunc(members, func(m Member) bool { return m.Node == last.Node })
}
