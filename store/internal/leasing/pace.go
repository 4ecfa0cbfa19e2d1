package leasing

import "time"

// Some servers commit one write after the other. If that takes 100 ms, a few holders are enough to
// build a queue, in which renewals are repeated and finally come too late. So a node measures how
// long its renewals take, and writes less often while they are slow.

const (
	// fastLatency is the longest time that a renewal takes on a server that counts as fast.
	fastLatency = 100 * time.Millisecond

	// intervalPerLatency is the renewal interval on a slow server, as a multiple of its latency.
	intervalPerLatency = 10
)

// latency holds how long the watch took to report the last two renewals.
type latency [2]time.Duration

func (l *latency) add(d time.Duration) { l[0], l[1] = d, l[0] }

func (l *latency) last() time.Duration { return l[0] }

// ifSlow returns the latency of a slow server, and zero for a fast one. A single slow renewal
// does not count: it may have met an outage, and the child must survive the next one as well.
func (l *latency) ifSlow() time.Duration {
	if d := min(l[0], l[1]); d > fastLatency {
		return d
	}
	return 0
}

// renewInterval returns the time between two renewals. Only a holder gains from a short one.
func (n *Node) renewInterval() time.Duration {
	interval := MaxRenewInterval(n.config.TTL)
	if n.IsHolding() || (n.self != nil && n.self.holdsAny()) {
		interval = n.config.RenewInterval
	}
	return n.slowedDown(interval)
}

// slowedDown lengthens the time between two renewals while the server is slow.
func (n *Node) slowedDown(interval time.Duration) time.Duration {
	return max(interval, min(intervalPerLatency*n.latency.ifSlow(), slowestRenewInterval(n.config.TTL)))
}

// statedInterval returns sessionValue.Interval. It has only two values, since on Kubernetes each value
// of a session becomes a time series.
func (n *Node) statedInterval() time.Duration {
	if n.slowedDown(n.config.RenewInterval) > n.config.RenewInterval {
		return 0
	}
	return n.config.RenewInterval
}

// renewalDueAt returns when to send the next renewal.
func (n *Node) renewalDueAt() Instant {
	if n.hint != n.sentHint { // with a long TTL, status would be out of date for minutes
		return n.now
	}

	interval := n.renewInterval()
	if n.self.holdsAny() && n.self.Interval > 0 { // status relies on what the last renewal has stated
		interval = min(interval, n.config.RenewInterval)
	}
	if n.isCalled() {
		interval = min(interval, n.slowedDown(n.answerInterval()))
	}
	return n.renewedAt.Add(interval)
}

// slowestRenewInterval is a little above MaxRenewInterval, which lets a full queue drain. It stays
// below the third of a TTL after which a watch counts as silent, and a session as overdue.
func slowestRenewInterval(ttl time.Duration) time.Duration { return ttl * 7 / 24 }

// repeatInterval returns how long the watch may take to report a write before it is repeated.
func (n *Node) repeatInterval() time.Duration {
	expected := n.latency.ifSlow()

	// After so slow a renewal, the next one is sent at once. A fast server confirms it before
	// another outage can begin, so one measurement is enough here.
	if last := n.latency.last(); last >= max(n.renewInterval(), writeTimeout(n.config.TTL)) {
		expected = last
	}
	return min(writeTimeout(n.config.TTL)+2*expected, idleWatchTimeout(n.config.TTL))
}

// SwapTimeout returns how long the driver waits for the result of a write. A write that it gives
// up loses its place in the server's queue, and often its connection.
func (n *Node) SwapTimeout() time.Duration {
	timeout := min(n.config.TTL/4, 5*time.Second)
	if n.latency.last() > fastLatency {
		return max(timeout, n.firstWatchTimeout())
	}
	return timeout
}

// firstWatchTimeout returns how long a watch may take to report a renewal. The one that replaces it
// gets longer. It does not grow with a long TTL, which would keep a node on a dead connection long
// after the server is back.
func (n *Node) firstWatchTimeout() time.Duration {
	return min(idleWatchTimeout(n.config.TTL), maxFirstWatchTimeout+4*n.latency.last())
}
