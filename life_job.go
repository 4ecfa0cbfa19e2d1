package highlander

import (
	"context"
	"errors"

	"highlander/internal/child"
	"highlander/internal/lease"
)

// This file has what a singleton does for a scheduled job of package cron: see [child.Job].

// service returns what to call for one run of the child. A job gets its [child.Control], with the
// checkpoint of the id for its state. All who call [FromContext] in a job get the second checkpoint.
func (l *life) service() Service {
	job, h := l.kind.job, l.held
	if job == nil {
		return l.spec.Service
	}

	control := child.Control{
		State:            l.leaseInfo(),
		Pinner:           unpinnable{},
		CheckEligibility: l.checkEligibilityForRun,
		ReportRun:        func(end child.RunEnd) { l.reportRunEnd(h, end) },
	}
	if pinner, ok := h.lease.(lease.Pinner); ok {
		control.Pinner = pinner
	}
	return ServiceFunc(func(ctx context.Context) error { return job.Serve(ctx, control) })
}

// checkEligibilityForRun is called by the goroutine of the job. That of Serve makes no check while
// the child runs.
func (s *Singleton) checkEligibilityForRun(ctx context.Context) error {
	if s.eligibilityChecker == nil {
		return nil
	}
	if err := s.eligibilityChecker.call(ctx); err != nil {
		return child.IneligibleError{Err: err}
	}
	return nil
}

// unpinnable stands in for a lease that is no [lease.Pinner].
type unpinnable struct{}

func (unpinnable) Pin() bool { return true }
func (unpinnable) Unpin()    {}

// jobCheckpoint is the second checkpoint of a lease.
type jobCheckpoint struct{ lease lease.JobCheckpointer }

func (c jobCheckpoint) Save(ctx context.Context, data []byte) error {
	return c.lease.SaveForJob(ctx, data)
}

func (c jobCheckpoint) Load(ctx context.Context) ([]byte, error) { return c.lease.LoadForJob(ctx) }

// handingOver returns the state that releases the lease of a job whose runs keep failing here.
func (l *life) handingOver(err child.HandOverError) step {
	return func() step {
		l.held.reason = ReasonFailed
		l.held.goLastFor = err.GoLastFor
		l.emit(EventHandOver, err)
		return l.yielding(0)
	}
}

// inheritedReason returns the reason for the release of a job that its crontab has stopped, if
// that is not a shutdown.
func (l *life) inheritedReason() Reason {
	if l.kind.job != nil && errors.Is(context.Cause(l.ctx), ErrMoved) {
		return ReasonMoved
	}
	return ""
}
