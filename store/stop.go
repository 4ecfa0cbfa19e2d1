package store

import (
	"sync/atomic"
	"time"

	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// How long Close waits for the server.
const (
	// minCloseWait is the end of a stop, which releases may not use. A release can time out although
	// Close would succeed: during a roll call, or in an outage that has ended since. Without an attempt
	// to end the session, the take-over would then wait for the TTL.
	minCloseWait = time.Second

	maxCloseWait = 3 * time.Second

	// exitCloseWait applies after highlander.ErrOverrun. The child runs beside its successor until the
	// program exits, and most programs close their cluster first.
	exitCloseWait = 250 * time.Millisecond
)

// stopDeadline is when a node that stops gives up on its server.
//
// A stop has several steps that wait for the server: the release of each lease, and then Close. With
// a time-out for each, an outage would outlast the grace period of the process. So the first release
// sets a deadline, and the later steps share it. A node cannot tell whether a release is part of a
// stop, so the deadline is cleared whenever the server confirms a release.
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

func (d *stopDeadline) isSet() bool { return d.at.Load() != 0 }

// releaseWait returns how long a release that begins now may wait.
func (d *stopDeadline) releaseWait(now leasing.Instant) time.Duration {
	return max(0, d.left(now)-minCloseWait)
}

// closeWait returns how long a Close that begins now may wait.
func (d *stopDeadline) closeWait(now leasing.Instant) time.Duration {
	return min(max(d.left(now), minCloseWait), maxCloseWait)
}

func (d *stopDeadline) left(now leasing.Instant) time.Duration {
	if at := leasing.Instant(d.at.Load()); at != 0 {
		return at.Sub(now)
	}
	return hooks.StopTimeout
}
