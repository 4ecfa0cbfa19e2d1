package cron

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
)

// lapsingCluster has leases that expire before their Done is closed, as after a stall.
type lapsingCluster struct {
	highlander.Cluster
	lapsed *atomic.Bool
}

type lapsingLease struct {
	hookedLease
	lapsed *atomic.Bool
}

func (c lapsingCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := hookedSaves{c.Cluster, func(save func() error) error {
		if c.lapsed.Load() {
			return highlander.ErrLeaseLost
		}
		return save()
	}}.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return lapsingLease{lease.(hookedLease), c.lapsed}, nil
}

func (l lapsingLease) Expires() time.Time {
	if l.lapsed.Load() {
		return time.Now()
	}
	return l.Lease.Expires()
}

func TestRunIsToldOfALostLeaseThatASaveNoticesFirst(t *testing.T) {
	inWorld(t, func(w *world) {
		var lapsed atomic.Bool
		w.open = func(name string) highlander.Cluster { return lapsingCluster{w.Node(name), &lapsed} }
		causes := make(chan error, 2)
		w.serve("a", Job{Run: func(ctx context.Context) error {
			<-ctx.Done()
			lapsed.Store(false)
			causes <- context.Cause(ctx)
			return nil
		}})
		w.until("1h59m59s") // the next tick is skipped, which takes a save
		lapsed.Store(true)
		if cause := <-causes; cause != highlander.ErrLeaseLost {
			t.Errorf("the run was stopped with %v", cause)
		}
	})
}
