package cron

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// service is a job as the child of its singleton. It outlives the job's leases on this node.
type service struct {
	cluster      highlander.Cluster
	reportSender *reportSender
	latest       atomic.Pointer[plan] // a crontab may replace it

	// Owned by the holder.
	latestJob   *Job            // the cronline.Spec.Job of latest
	unsaved     []attemptReport // of the last holder on this node
	attemptedIn time.Time       // the start of the last lease during which an attempt has started
}

var _ hooks.Job = (*service)(nil)

// Serve serves the job during one lease. After an error it is called again, and loads what was saved.
func (s *service) Serve(ctx context.Context, control hooks.Control) error {
	h := s.newHolder(ctx, control)
	s.reportSender.replace(unsavedReports{}) // this holder applies the reports itself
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
			queueClient:        queueClient{queue: line},
			takeOverRunPending: p.kind.RunsAtTakeOver && !lease.Since.Equal(s.attemptedIn),
			unsaved:            slices.Clone(s.unsaved),
		},
		cluster:      s.cluster,
		lease:        lease,
		control:      control,
		line:         line,
		planFor:      s.planFor,
		latest:       &s.latest,
		attemptEnded: make(chan struct{}, 1),
	}
}

// planFor returns the plan for the spec of a crontab, and makes it the latest.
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
