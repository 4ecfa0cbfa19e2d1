package leasing

import "time"

// watch is the state of the driver's watch. A connection can die without an error, so a watch that
// stays silent is replaced.
type watch struct {
	ttl time.Duration

	synced  bool          // some watch has reported all records; until then the node decides nothing
	delay   time.Duration // Changes.Delay
	process string        // Changes.Process

	syncedAt    Instant // when a watch last reported all records
	startedAt   Instant // the same, or when a watch was last replaced
	lastEventAt Instant
	timeout     time.Duration // how long it may take to report a renewal; at most the TTL
}

func newWatch(ttl time.Duration, now Instant) watch {
	return watch{ttl: ttl, lastEventAt: now, timeout: idleWatchTimeout(ttl)}
}

// noteStart notes that a new watch has reported all records.
func (w *watch) noteStart(now Instant, delay time.Duration, process string) {
	w.synced, w.syncedAt = true, now
	w.startedAt, w.delay, w.process = now, delay, process
}

// noteEvent notes that the watch works, and resets its timeout.
func (w *watch) noteEvent(now Instant, timeout time.Duration) {
	w.lastEventAt, w.timeout = now, timeout
}

// useMaxTimeout gives the watch a whole TTL for its next event.
func (w *watch) useMaxTimeout() { w.timeout = w.ttl }

// check returns when to check again, and the timeout that the watch has exceeded, or zero.
// awaitingSince is since when it should have reported a renewal, or Never.
func (w *watch) check(awaitingSince, now Instant) (next Instant, exceeded time.Duration) {
	timeout := max(w.timeout, idleWatchTimeout(w.ttl))
	deadline := w.lastEventAt.Add(timeout)

	// Changes by other nodes do not show that this node's renewals arrive.
	if awaitingSince != Never {
		if at := max(awaitingSince, w.startedAt).Add(w.timeout); at < deadline {
			timeout, deadline = w.timeout, at
		}
	}
	if now < deadline {
		return deadline, 0
	}

	// The server may be too busy to start a watch in time, so the next watch gets longer.
	w.timeout = min(2*timeout, w.ttl)
	w.startedAt, w.lastEventAt = now, now
	return now.Add(w.timeout), timeout
}
