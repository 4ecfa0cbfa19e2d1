package highlander

import (
	"context"
	"errors"

	"highlander/internal/child"
	"highlander/internal/lease"
)

// This file has what a singleton does for a scheduled job of package cron: see [child.Job].

// jobContext returns the context of a job. It keeps the checkpoint of the id for the job's state,
// and gives the second one to all who call [FromContext].
func (l *life) jobContext(info LeaseInfo) context.Context {
	control := child.Control{
		State:            info,
		Pinner:           unpinnable{},
		CheckEligibility: l.checkEligibilityForRun,
		ReportRun:        func(end child.RunEnd) { l.noteRunEnd(info.held, end) },
	}
	if pinner, ok := info.lease.(lease.Pinner); ok {
		control.Pinner = pinner
	}

	info.ofJob = true
	return context.WithValue(child.WithControl(l.ctx, control), leaseInfoKey{}, info)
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
	if _, isJob := l.spec.Service.(child.Job); !isJob {
		return ""
	}
	if errors.Is(context.Cause(l.ctx), ErrMoved) {
		return ReasonMoved
	}
	return ""
}
