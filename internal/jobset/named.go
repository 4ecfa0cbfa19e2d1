package jobset

import (
	"context"
	"errors"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/child"
	"highlander/internal/lease"
)

const (
	// closeTime is the name's ChildSpec.Shutdown. It is shorter than that of any command, so that
	// an outage which the jobs survive does not end the name's lease.
	closeTime = 400 * time.Millisecond

	// leaveTime is how long a planned stop may take in addition: the jobs save their last ticks,
	// and then the name its roster.
	leaveTime = 10 * time.Second

	maxBackoff = 30 * time.Second
)

func (s *Set) wrapName() *highlander.Singleton {
	spec := highlander.ChildSpec{ID: s.Name, Service: child.JobService{Job: nameService{s}}, Shutdown: closeTime}
	options := []highlander.Option{highlander.WithLogger(s.Logger), highlander.WithBackoff(maxBackoff)}
	return highlander.Wrap(s.cluster, spec, append(options, s.Options...)...)
}

// nameService is the child of the name's singleton.
type nameService struct{ set *Set }

// DrainTime implements [child.Job].
func (nameService) DrainTime() time.Duration { return leaveTime }

// Serve serves the jobs during one lease of the name.
func (n nameService) Serve(ctx context.Context, control child.Control) error {
	inspector, ok := n.set.cluster.(highlander.Inspector)
	if !ok {
		return fmt.Errorf("%w: a named crontab needs a cluster that is a highlander.Inspector", errors.ErrUnsupported)
	}

	lease, _ := highlander.FromContext(ctx)
	h := &nameHolder{
		group:      newGroup(ctx, n.set, nameLease{Pinner: control.Pinner, lease: lease}, nil),
		inspector:  inspector,
		state:      control.State,
		log:        n.set.Logger.With("id", lease.ID, "node", lease.Node),
		successors: map[string]successor{},
		closed:     map[string]bool{},
	}
	if err := h.hold(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// nameLease is the setLease of a named set.
type nameLease struct {
	lease.Pinner
	lease highlander.LeaseInfo
}

func (n nameLease) isHeld() bool { return lease.IsHeld(n.lease) }
