package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// clusterLease is a call of Acquire, and once it is granted, its lease.
type clusterLease struct {
	hooks.Ending
	cluster *Cluster
	claim   leasing.ClaimID
	onMove  func()
	granted chan struct{} // closed when the lease begins

	inheritedFailure *highlander.Failure // set before granted is closed
	wasForgotten     bool                // likewise
	returnedAt       time.Time           // when Release was called; only Cluster.loop sets it

	token atomic.Uint64 // zero before the lease begins
	end   atomic.Int64  // leasing.Lease.End

	makeMessages sync.Once // most leases get none
	messages     chan string

	release  sync.Once
	released chan struct{} // closed when the release is stored; made by Release
}

// messageBuffer is how many messages wait for a holder.
const messageBuffer = 4

func newLease(c *Cluster, onMove func()) *clusterLease {
	return &clusterLease{cluster: c, onMove: onMove, granted: make(chan struct{})}
}

// Token implements highlander.Lease.
func (l *clusterLease) Token() uint64 { return l.token.Load() }

// Expires implements highlander.Lease. It reads the clock by which the lease runs out at each
// call, so that it is right even after the machine was suspended.
func (l *clusterLease) Expires() time.Time {
	end := l.currentEnd()
	now := time.Now() // read first: a delay before the other clock is read makes the result earlier
	return now.Add(end.Sub(l.cluster.now()))
}

func (l *clusterLease) currentEnd() leasing.Instant {
	// Read the end of the session first: a lease gets its own end before a renewal that does
	// not count for it is published.
	sessionEnd := l.cluster.leasesEnd.Load()
	if own := l.end.Load(); own != 0 {
		return leasing.Instant(own)
	}
	return leasing.Instant(sessionEnd)
}

// Confirm implements [hooks.Lease]. A lease on a server has a deadline, so it is never in doubt.
func (*clusterLease) Confirm(context.Context) bool { return true }

// IsRidingOut implements [hooks.ServerLease].
func (l *clusterLease) IsRidingOut() bool { return l.cluster.ridingOut.Load() }

// RideLeft implements [hooks.ServerLease].
func (l *clusterLease) RideLeft() time.Duration {
	var until leasing.Instant
	if l.cluster.call(func() { until = l.cluster.node.RidesOutUntil() }) != nil {
		return 0
	}
	return max(0, until.Sub(l.cluster.now()))
}

// ReleaseTimeout implements [hooks.ServerLease].
func (l *clusterLease) ReleaseTimeout() time.Duration {
	return l.cluster.stop.releaseWait(l.cluster.now())
}

// SetCondition implements highlander.Lease.
func (l *clusterLease) SetCondition(condition highlander.Condition) {
	c := l.cluster
	c.post(c.ctx, func() { c.node.SetCondition(l.claim, condition) })
}

// InheritedFailure returns the last failure of the id when the lease began.
func (l *clusterLease) InheritedFailure() *highlander.Failure { return l.inheritedFailure }

// WasForgotten implements [hooks.Lease].
func (l *clusterLease) WasForgotten() bool { return l.wasForgotten }

// Pin implements [hooks.Lease].
func (l *clusterLease) Pin() bool {
	var pinned bool
	err := l.cluster.call(func() { pinned = l.cluster.node.Pin(l.claim) })
	return err == nil && pinned
}

// Unpin implements [hooks.Lease].
func (l *clusterLease) Unpin() {
	c := l.cluster
	c.post(c.ctx, func() { c.node.Unpin(l.claim) })
}

// IsLost implements [hooks.ServerLease].
func (l *clusterLease) IsLost(id string) (isLost bool) {
	_ = l.cluster.call(func() { isLost = !l.cluster.node.IsForgotten(id) }) // after an error, the lease has ended
	return isLost
}

// LossCause implements [hooks.ServerLease].
func (l *clusterLease) LossCause() servererr.Cause {
	cause, _ := l.cluster.lossCause.Load().(servererr.Cause)
	return cause
}

// CheckMove implements [hooks.ServerLease].
func (l *clusterLease) CheckMove() error {
	var refusal error
	if l.cluster.call(func() { refusal = l.cluster.node.CheckMove() }) != nil {
		return nil // the cluster is closed, so the child stops in any case
	}
	return refusal
}

// Messages implements highlander.Lease.
func (l *clusterLease) Messages() <-chan string { return l.inbox() }

func (l *clusterLease) inbox() chan string {
	l.makeMessages.Do(func() { l.messages = make(chan string, messageBuffer) })
	return l.messages
}

// Release implements highlander.Lease.
func (l *clusterLease) Release(ctx context.Context) error {
	l.release.Do(func() {
		l.released = make(chan struct{})
		_ = l.cluster.call(func() { // after an error, Close has released it
			if l.Err() == nil { // nobody waits for the release of a lost lease
				l.cluster.stop.begin(l.cluster.now())
			}
			l.withdraw()
		})
	})
	l.Finish(highlander.ErrClosed)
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

func (l *clusterLease) hasBegun() bool { return l.token.Load() != 0 }

// withdraw ends the claim. If its lease has begun, the child has returned.
func (l *clusterLease) withdraw() {
	l.finish(l.currentEnd(), highlander.ErrClosed)
	l.cluster.node.Release(l.claim)
	l.returnedAt = time.Now()
	if !l.hasBegun() {
		delete(l.cluster.leases, l.claim)
	}
}

// finish ends a lease that has begun, unless it has ended already.
func (l *clusterLease) finish(end leasing.Instant, cause error) {
	if l.hasBegun() && l.Err() == nil {
		l.end.Store(int64(end))
		l.Finish(cause)
	}
}

// updateLeases applies what the node has decided, in the order that leasing.Ready asks for.
func (c *Cluster) updateLeases(ready leasing.Ready) {
	for _, update := range ready.Updated {
		l := c.leases[update.Claim]
		l.token.Store(update.Token)
		l.end.Store(int64(update.End))
	}
	for _, loss := range ready.Lost {
		cause := highlander.ErrLeaseLost
		if loss.Conflict {
			cause = highlander.ErrConflict
		}
		c.lossCause.Store(loss.Cause)
		c.leases[loss.Claim].finish(loss.End, cause)
	}

	c.leasesEnd.Store(int64(ready.LeasesEnd))
	c.holding.Store(c.node.IsHolding())
	if riding := c.node.IsRidingOut(); c.ridingOut.Swap(riding) != riding && riding {
		c.logRideOut()
	}

	for _, grant := range ready.Granted {
		l := c.leases[grant.Claim]
		l.Ending = hooks.NewEnding()
		l.inheritedFailure = grant.Failure
		l.wasForgotten = grant.WasForgotten
		l.token.Store(grant.Token)
		close(l.granted)
	}
	for _, claim := range ready.Moved {
		if l := c.leases[claim]; l.onMove != nil {
			l.onMove()
		}
	}
	for _, message := range ready.Messages {
		select {
		case c.leases[message.Claim].inbox() <- message.Text:
		default:
		}
	}
	for _, claim := range ready.Released {
		c.stop.clear()
		if l := c.leases[claim]; l.released != nil {
			close(l.released)
		}
		delete(c.leases, claim)
	}
}
