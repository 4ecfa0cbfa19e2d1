package cron

import (
	"context"
	"time"
)

// service is a job as the child of its singleton.
type service struct{ plan *plan }

func (s service) Serve(ctx context.Context) error { return s.plan.hold(ctx) }

// DrainTime implements child.Drainer.
func (s service) DrainTime() time.Duration { return s.plan.Drain + lastSaveTimeout }
