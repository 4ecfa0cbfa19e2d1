package cron

import (
	"context"
	"time"

	"highlander"
	"highlander/internal/child"
)

// service is a job as the child of its singleton. It outlives the job's leases on this node.
type service struct {
	plan    *plan
	cluster highlander.Cluster
	courier *courier

	unsaved     []report  // of the last holder on this node
	attemptedIn time.Time // the start of the last lease during which an attempt has started
}

var _ child.Job = (*service)(nil)

// Serve serves the job during one lease. After an error it is called again, and loads what was saved.
func (s *service) Serve(ctx context.Context) error {
	h := newHolder(ctx, s.plan, s.cluster, s.unsaved)
	h.takeOverDue = s.plan.runsAtTakeOver() && !h.lease.Since.Equal(s.attemptedIn)
	s.courier.replace(parcel{}) // this holder applies the reports itself
	err := h.hold(ctx)

	if h.attempted {
		s.attemptedIn = h.lease.Since
	}
	s.unsaved = h.unsaved
	s.courier.replace(parcel{token: h.lease.Token(), reports: h.unsaved})
	return err
}

// DrainTime implements [child.Job].
func (s *service) DrainTime() time.Duration { return s.plan.Drain + lastSaveTimeout }
