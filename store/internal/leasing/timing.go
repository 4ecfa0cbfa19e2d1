package leasing

import (
	"math"
	"time"
)

// Instant is a reading of a node's own clock, which nobody sets and which keeps running while
// the machine sleeps. Instants of different nodes cannot be compared.
type Instant int64

// Never is later than every other instant.
const Never Instant = math.MaxInt64

// Add returns the instant d after t.
func (t Instant) Add(d time.Duration) Instant { return t + Instant(d) }

// Sub returns the time from u to t.
func (t Instant) Sub(u Instant) time.Duration { return time.Duration(t - u) }

const (
	// MinTTL and MaxTTL limit the TTL of a session.
	MinTTL = time.Second
	MaxTTL = 10 * time.Minute

	// MaxRideOut limits Config.RideOut.
	MaxRideOut = 24 * time.Hour

	// maxFirstWatchTimeout is how long a node waits for a fast server before it reconnects.
	maxFirstWatchTimeout = 4 * time.Second

	// StopMargin is how much earlier than necessary a holder is told to stop: goroutines
	// run late on a busy machine.
	StopMargin = 100 * time.Millisecond

	// watchPause is how long no lease begins after a watch has started, so that a holder can
	// restore a record that somebody has deleted.
	watchPause = 300 * time.Millisecond

	// idleDelay is how long a pause lasts before the records of the ids that wait for it say so.
	idleDelay = 1500 * time.Millisecond

	// turnTime is how long a node waits for each other node that may write first.
	turnTime = 5 * time.Millisecond

	// maxTurnWait limits the wait for all other nodes together: most may not want the id.
	maxTurnWait = 50 * time.Millisecond
)

// DefaultRenewInterval returns the default time between two renewals.
func DefaultRenewInterval(ttl time.Duration) time.Duration {
	return min(MaxRenewInterval(ttl), max(time.Second, ttl/16))
}

// MaxRenewInterval returns the longest time between two renewals on a fast server. Other nodes
// rely on it: see slowestRenewInterval.
func MaxRenewInterval(ttl time.Duration) time.Duration { return ttl / 4 }

// MaxStopWithin returns how long a child may take to stop. The rest of the TTL is for the
// renewals, one of which may be late.
func MaxStopWithin(ttl time.Duration) time.Duration { return ttl/2 - StopMargin }

// No retry waits longer because the TTL is long: work has to resume soon after the server is back.

// QuickRetry returns how soon a node retries after an error while its leases are running out.
func QuickRetry(ttl time.Duration) time.Duration { return min(ttl/48, 250*time.Millisecond) }

// MaxWatchRetry returns the longest pause before a node starts a watch again.
func MaxWatchRetry(ttl time.Duration) time.Duration { return min(ttl/8, 750*time.Millisecond) }

// RefusalPause returns the shortest pause between two requests to a server that has answered with
// errors for some time. A server does that while it starts or fails over. After some minutes the
// cause is likely to last, as a changed password does.
func RefusalPause(lasted time.Duration) time.Duration {
	if lasted < 3*time.Minute {
		return 0
	}
	return 10 * time.Second
}

// writeTimeout returns how long the watch may take to report a write before it is repeated.
func writeTimeout(ttl time.Duration) time.Duration { return min(ttl/16, time.Second) }

// idleWatchTimeout returns how long a watch may be silent while no renewal is under way.
func idleWatchTimeout(ttl time.Duration) time.Duration { return ttl / 3 }

// clock is the current time on both of a node's scales. Leases are timed in instants. The time of day
// is for what is stored or shown.
type clock struct {
	now  Instant
	zero time.Time // the time of day at Instant 0
}

// timeOfDay returns what is stored as the time of a change.
func (c clock) timeOfDay() time.Time { return c.timeOfDayAt(c.now) }

func (c clock) timeOfDayAt(t Instant) time.Time {
	return c.zero.Add(t.Sub(0)).UTC().Truncate(time.Millisecond)
}
