package store

import (
	"sync/atomic"
	"time"

	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// stopDeadline is when a node that stops gives up on a server that does not answer.
//
// A stop has several steps that wait for the server: the release of each lease, and then Close. With
// a time-out for each, an outage would outlast the grace period of the process. So the first step
// sets a deadline, and the later ones share it.
//
// A node cannot tell whether a release is part of a stop, so the deadline is cleared whenever the
// server accepts a write or confirms a release. That also covers a pause of new leases, during which
// releases time out although the server works, and Close still has to end the session.
//
// Only Cluster.loop calls begin and clear.
type stopDeadline struct {
	at atomic.Int64 // a leasing.Instant; zero if there is no deadline
}

// begin sets the deadline, unless it is set.
func (d *stopDeadline) begin(now leasing.Instant) {
	d.at.CompareAndSwap(0, int64(now.Add(hooks.StopTimeout)))
}

func (d *stopDeadline) clear() { d.at.Store(0) }

// left returns how long a step that begins now may wait.
func (d *stopDeadline) left(now leasing.Instant) time.Duration {
	if at := leasing.Instant(d.at.Load()); at != 0 {
		return max(0, at.Sub(now))
	}
	return hooks.StopTimeout
}
