package highlander

import (
	"errors"
	"fmt"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// checkErrorInterval is how often an ineligible node updates the error in its hint. Each new text costs a write,
// and many errors differ in every check, for example by a duration.
const checkErrorInterval = time.Minute

// ineligible returns the state that stays out of the queue until the eligibility check passes, and meanwhile
// says why in the node's hint. err is the last result of the check.
//
// hasLeftJob is true if this node has just given up a job or a crontab. The check may then be failing on all nodes,
// so that no tick starts. It is therefore repeated sooner at first, and a long interval does not prolong a short
// failure.
func (l *life) ineligible(err error, hasLeftJob bool) step {
	return func() step {
		l.show(Ineligible, nil)
		defer hooks.NodeOf(l.cluster).SetIneligible(l.spec.ID, nil)
		var publishedAt time.Time
		for began := time.Now(); err != nil; {
			pause := l.options.eligibility.Interval
			if hasLeftJob {
				pause = min(pause, max(DefaultEligibilityInterval, (time.Since(began)/4).Truncate(time.Second)))
			}
			if left, limited := l.waitLeft(); limited {
				if left == 0 {
					return l.end(fmt.Errorf("%w for child %q: %w", ErrIneligible, l.spec.ID, failure(err)))
				}
				pause = min(pause, left)
			}

			switch {
			case errors.As(err, new(hooks.AsideError)): // the hint of its revision says more
				hooks.NodeOf(l.cluster).SetIneligible(l.spec.ID, nil)
				publishedAt = time.Time{}
			case time.Since(publishedAt) >= checkErrorInterval:
				hooks.NodeOf(l.cluster).SetIneligible(l.spec.ID, err)
				publishedAt = time.Now()
			}

			if !retry.Sleep(l.ctx, pause) {
				return l.end(l.interrupted())
			}
			if _, lookupErr := l.lookup(); errors.Is(lookupErr, ErrClosed) { // no Acquire is there to notice
				return l.end(fmt.Errorf("highlander: child %q: %w", l.spec.ID, ErrClosed))
			}
			if err = l.checkEligibility(l.ctx); l.ctx.Err() != nil {
				return l.end(l.interrupted())
			}
		}
		l.emit(EventEligible, nil)
		return l.waiting
	}
}
