package cron

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// service is the child that the job's singleton runs. It creates a holder for each lease, and keeps
// what this node has to remember from one lease to the next.
type service struct {
	cluster      highlander.Cluster
	reportSender *reportSender
	resultQueue  *async.Queue
	latest       atomic.Pointer[plan] // the job's current settings; a reload of its crontab replaces them
	calls        openCalls

	// Only the goroutine of the current holder uses these fields.
	latestJob   *Job            // the crontab's Job from which s.latest was built; nil without a crontab
	unsaved     []attemptReport // attempts whose results the previous holder on this node could not save
	attemptedIn time.Time       // the start of the latest lease during which an attempt started
}

var _ hooks.Job = (*service)(nil)

// Serve serves the job during one lease. After an error, the singleton may call it again for the
// same lease, and the new holder continues from the saved state.
func (s *service) Serve(ctx context.Context, control hooks.Control) error {
	h := s.newHolder(ctx, control)
	if h.line.Spec().Invalid != nil {
		h.runCtx = ctx
		return h.holdInvalid(ctx)
	}
	// Stop sending the attemptReports of this node's previous holder. The new holder has got them
	// through s.unsaved, and applies them itself.
	s.reportSender.replace(unsavedReports{})
	err := h.hold(ctx)

	if h.attempted {
		s.attemptedIn = h.lease.Since
	}
	s.unsaved = h.unsaved
	s.reportSender.replace(unsavedReports{token: h.lease.Token(), reports: h.unsaved})
	return err
}

// newHolder returns a holder for the lease in ctx.
func (s *service) newHolder(ctx context.Context, control hooks.Control) *holder {
	lease, _ := highlander.FromContext(ctx)
	line := lineOf(ctx)
	p := s.planFor(line.Spec())
	return &holder{
		stateMachine: stateMachine{
			plan:               p,
			node:               lease.Node,
			log:                p.Logger.With("id", lease.ID, "node", lease.Node),
			queueClient:        newQueueClient(line),
			runsFunctions:      !line.Spec().IsCommand,
			takeOverRunPending: p.kind.RunsAtTakeOver && !lease.Since.Equal(s.attemptedIn),
			unsaved:            slices.Clone(s.unsaved),
		},
		cluster:      s.cluster,
		lease:        lease,
		control:      control,
		line:         line,
		planFor:      s.planFor,
		latest:       &s.latest,
		calls:        &s.calls,
		resultQueue:  s.resultQueue,
		attemptEnded: make(chan struct{}, 1),
	}
}

// planFor returns the plan for the job in spec, and stores it in s.latest. It keeps the previous
// plan if spec.Job is unchanged or invalid.
func (s *service) planFor(spec cronline.Spec[Job]) *plan {
	if spec.Job == s.latestJob {
		return s.latest.Load()
	}

	s.latestJob = spec.Job
	p, err := newPlan(*spec.Job)
	if err != nil {
		s.latest.Load().Logger.Error("job goes on unchanged", "error", err)
		return s.latest.Load()
	}
	s.latest.Store(p)
	return p
}

// DrainTime implements [hooks.Job].
func (s *service) DrainTime() time.Duration { return s.latest.Load().Drain + lastSaveTimeout }

// OldestCall implements [hooks.Job].
func (s *service) OldestCall() (_ hooks.Call, found bool) {
	if calls := s.calls.snapshot(); len(calls) > 0 {
		return calls[0].Call, true
	}
	return hooks.Call{}, false
}
