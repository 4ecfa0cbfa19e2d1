package child

import (
	"context"
	"iter"
)

// Service is highlander.Service, which this package cannot import.
type Service interface {
	Serve(ctx context.Context) error
}

// These let packages metrics and ui look into a *highlander.Supervisor. Package highlander sets them.
var (
	// ServicesBelow returns every service below a supervisor, depth first: its children, those of
	// nested supervisors, the singleton of each job, and the child of each singleton.
	ServicesBelow func(supervisor Service) iter.Seq[Service]

	// StuckChild returns an error that names a child that has overrun its time to stop and holds
	// up a restart or an escalation, or nil. It covers the supervisors above and below, as far as
	// no singleton lies between.
	StuckChild func(supervisor Service) error
)
