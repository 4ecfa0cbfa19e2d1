package leasing

import "time"

const (
	// fastLatency is the longest time that a renewal takes on a server that counts as fast.
	fastLatency = 100 * time.Millisecond

	// intervalPerLatency is the renewal interval on a slow server, as a multiple of its latency.
	intervalPerLatency = 10
)

// pace decides how often this node writes, and how long it waits for the server.
//
// Some servers commit one write after the other. If that takes 100 ms, a few holders are enough to
// build a queue, in which renewals are repeated and finally come too late. So a node measures how
// long its renewals take, and writes less often while they are slow.
type pace struct {
	ttl            time.Duration
	holderInterval time.Duration // Config.RenewInterval

	// How long the watch took to report the last two renewals, of this session or an earlier one.
	last, previous time.Duration
}

func (p *pace) noteRenewal(latency time.Duration) { p.last, p.previous = latency, p.last }

// noteNewServer forgets the latencies after a fail-over or a restart. The outages that came with it
// would make the new server look slow, and delay the answers to the roll call.
func (p *pace) noteNewServer() { p.last, p.previous = 0, 0 }

// slowLatency returns the latency of a slow server, and zero for a fast server. A single slow renewal
// does not count: it may have met an outage, and the child must survive the next outage as well.
func (p *pace) slowLatency() time.Duration {
	if d := min(p.last, p.previous); d > fastLatency {
		return d
	}
	return 0
}

// renewInterval returns the time between two renewals. Only a holder gains from a short interval.
func (p *pace) renewInterval(isHolder bool) time.Duration {
	if isHolder {
		return p.slowedDown(p.holderInterval)
	}
	return p.slowedDown(MaxRenewInterval(p.ttl))
}

// slowedDown lengthens the time between two renewals while the server is slow.
func (p *pace) slowedDown(interval time.Duration) time.Duration {
	return max(interval, min(intervalPerLatency*p.slowLatency(), slowestRenewInterval(p.ttl)))
}

// announcedInterval returns sessionValue.Interval. It has only two values, since on Kubernetes each value
// of a session becomes a time series.
func (p *pace) announcedInterval() time.Duration {
	if p.slowedDown(p.holderInterval) > p.holderInterval {
		return 0
	}
	return p.holderInterval
}

// slowestRenewInterval is a little above MaxRenewInterval, which lets a full queue drain. It stays
// below the third of a TTL after which a watch counts as silent, and a session as overdue.
func slowestRenewInterval(ttl time.Duration) time.Duration { return ttl * 7 / 24 }

// repeatInterval returns how long the watch may take to report a write before it is repeated.
func (p *pace) repeatInterval(isHolder bool) time.Duration {
	expected := p.slowLatency()

	// After a renewal that took longer than the interval, the next is sent at once. A fast server
	// confirms it before another outage can begin, so one measurement is enough here.
	if p.last >= max(p.renewInterval(isHolder), writeTimeout(p.ttl)) {
		expected = p.last
	}
	return min(writeTimeout(p.ttl)+2*expected, idleWatchTimeout(p.ttl))
}

// swapTimeout grows on a slow server, because a write that times out loses its place in the server's
// queue, and often its connection.
func (p *pace) swapTimeout() time.Duration {
	timeout := min(p.ttl/4, 5*time.Second)
	if p.last > fastLatency {
		return max(timeout, p.firstWatchTimeout())
	}
	return timeout
}

// firstWatchTimeout returns how long a working watch may take to report a renewal. It does not grow
// with a long TTL, which would keep a node on a dead connection long after the server is back.
func (p *pace) firstWatchTimeout() time.Duration {
	return min(idleWatchTimeout(p.ttl), maxFirstWatchTimeout+4*p.last)
}
