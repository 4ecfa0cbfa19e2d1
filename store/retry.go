package store

import (
	"cmp"
	"sync/atomic"
	"time"

	"highlander/internal/base/retry"
	"highlander/store/internal/leasing"
)

// While a child runs, a node retries as fast as it can. Without one nothing is
// urgent, and each retry costs the server a connection and a line in its log. So the node then
// writes one batch at a time, and pauses.

// retries paces the requests of a node that runs no child.
type retries struct {
	refusedSince leasing.Instant // zero unless the server answers with errors
	minPause     atomic.Int64    // a time.Duration; the watch reads it too

	writeFailed bool // the last Swap that has returned
	writeAt     leasing.Instant
	writePauses retry.Backoff
}

func newWritePauses(ttl time.Duration) retry.Backoff {
	return retry.Backoff{First: leasing.QuickRetry(ttl), Max: leasing.MaxWatchRetry(ttl)}
}

// noteError sets the pause after an error. Only a server that answers is spared.
func (r *retries) noteError(err error, now leasing.Instant) {
	if isNetworkError(err) {
		r.endRefusal()
		return
	}
	r.refusedSince = cmp.Or(r.refusedSince, now)
	r.minPause.Store(int64(leasing.RefusalPause(now.Sub(r.refusedSince))))
}

func (r *retries) endRefusal() {
	r.refusedSince = 0
	r.minPause.Store(0)
}

// noteWrite notes the result of a Swap.
func (r *retries) noteWrite(failed bool, now leasing.Instant) {
	r.writeFailed = failed
	if failed {
		r.writeAt = now.Add(r.atLeast(r.writePauses.Next()))
	} else {
		r.writePauses.Reset()
	}
}

// atLeast lengthens a pause if the server keeps refusing.
func (r *retries) atLeast(pause time.Duration) time.Duration {
	return max(pause, time.Duration(r.minPause.Load()))
}

// isUrgent reports whether a child or a call of Close depends on the next write.
func (c *Cluster) isUrgent() bool { return c.node.IsHolding() || c.leaving }
