package store

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/lease"
)

// clusterLease is a lease of a Cluster.
type clusterLease struct {
	lease.Ending
	cluster *Cluster
	claim   *claim
	id      *idState
	token   atomic.Uint64
	end     atomic.Int64 // by the clock of the cluster

	over bool // it was lost or returned; only Cluster.loop uses this

	release  sync.Once
	released chan struct{} // closed when the release is stored
}

var _ highlander.Lease = (*clusterLease)(nil)

func newLease(c *Cluster, id *idState) *clusterLease {
	l := &clusterLease{cluster: c, claim: id.claim, id: id, Ending: lease.NewEnding(), released: make(chan struct{})}
	l.token.Store(id.leaseToken)
	l.end.Store(int64(id.leaseEnd))
	c.leases.Add(1)
	return l
}

// Token implements highlander.Lease.
func (l *clusterLease) Token() uint64 { return l.token.Load() }

// Expires implements highlander.Lease. It asks the clock by which the lease runs out
// at each call, so that it is right even after the machine was suspended.
func (l *clusterLease) Expires() time.Time {
	end := time.Duration(l.end.Load())
	now := time.Now() // read first: a delay before the other clock is read makes the result earlier
	return now.Add(end - l.cluster.clock())
}

// Release implements highlander.Lease.
func (l *clusterLease) Release(ctx context.Context) error {
	l.Finish(highlander.ErrClosed)
	l.release.Do(func() { _ = l.cluster.call(l.returned) }) // after an error, Close has released it
	select {
	case <-l.released:
		return nil
	case <-l.cluster.closing:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Only Cluster.loop calls the functions below.

// returned releases the lease: its child has returned.
func (l *clusterLease) returned() {
	l.Finish(highlander.ErrClosed)
	l.markOver()
	l.cluster.node.returned(l.claim)
	l.cluster.releasing = append(l.cluster.releasing, l)
}

func (l *clusterLease) markOver() {
	if !l.over {
		l.over = true
		l.cluster.leases.Add(-1)
	}
}

// renew copies the token and the end of the lease from the node.
func (l *clusterLease) renew() {
	l.token.Store(l.id.leaseToken)
	l.end.Store(int64(l.id.leaseEnd))
}

// lose tells the holder to stop.
func (l *clusterLease) lose() {
	l.markOver()
	if l.id.Token > l.id.leaseToken && l.id.holderSession != l.cluster.node.self {
		l.end.Store(int64(l.cluster.clock())) // the next child may run already
		l.Finish(highlander.ErrConflict)
		return
	}
	l.Finish(highlander.ErrLeaseLost)
}

// confirmReleases lets a call of Release return when the record no longer shows its lease.
func (c *Cluster) confirmReleases() {
	c.releasing = slices.DeleteFunc(c.releasing, func(l *clusterLease) bool {
		if l.id.holderSession == c.node.self && l.id.Token <= l.Token() {
			return false
		}
		close(l.released)
		return true
	})
}
