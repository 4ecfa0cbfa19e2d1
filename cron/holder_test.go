package cron

import (
	"context"
	"strings"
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

// The node stalls after the cluster has stored the tick. The save succeeds, and only the lease's expiry
// shows that another node may hold the job by now.
func TestAttemptDoesNotStartIfTheLeaseExpiresDuringItsSave(t *testing.T) {
	inWorld(t, func(w *world) {
		var lapsed atomic.Bool
		stallAtFirstTick := func(save func() error) error {
			err := save()
			lapsed.Store(time.Since(w.begin) >= time.Hour)
			return err
		}
		w.open = func(name string) highlander.Cluster {
			return lapsingCluster{hookedSaves{w.Node(name), stallAtFirstTick}, &lapsed}
		}
		w.serve("a", Job{})
		w.open = w.Node
		w.serve("b", Job{})

		w.until("1h30m")
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.starts) != 1 || !strings.HasPrefix(w.starts[0], "b 01:00") { // the report may delay the start
			t.Errorf("the starts are %q, want only one on b", w.starts)
		}
	})
}

// doubtingCluster grants leases that cannot be confirmed once stalled is set: Confirm then blocks
// until the lease ends.
type doubtingCluster struct {
	highlander.Cluster
	stalled *atomic.Bool
}

type doubtedLease struct {
	highlander.Lease
	stalled *atomic.Bool
}

func (c doubtingCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return doubtedLease{lease, c.stalled}, nil
}

func (l doubtedLease) Confirm(ctx context.Context) bool {
	if !l.stalled.Load() {
		return true
	}
	select {
	case <-l.Done():
	case <-ctx.Done():
	}
	return false
}

// A successful save does not confirm the lease, because its reply may have been sent before the stall.
func TestAttemptDoesNotStartUnderAnUnconfirmedLease(t *testing.T) {
	inWorld(t, func(w *world) {
		var stalled atomic.Bool
		w.open = func(name string) highlander.Cluster { return doubtingCluster{w.Node(name), &stalled} }
		w.serve("a", Job{})
		w.until("1h30m")
		stalled.Store(true)
		w.until("2h30m")

		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.starts) != 1 {
			t.Errorf("the starts are %q, want only the one before the stall", w.starts)
		}
	})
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
