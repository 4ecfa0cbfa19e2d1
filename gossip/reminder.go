package gossip

import "time"

// reminder says when to log a lasting problem again: after 10 s, then after ever longer
// pauses. A problem that was not there for ten minutes is a new one.
type reminder struct {
	next  time.Time
	pause time.Duration
}

const (
	remindAfter = 10 * time.Second
	remindEvery = 10 * time.Minute // the longest pause
)

// due says whether to log the problem now: not before the problem has lasted for quiet, and
// not during a pause.
func (r *reminder) due(quiet time.Duration) bool {
	now := time.Now()
	if now.Sub(r.next) > remindEvery {
		*r = reminder{next: now.Add(quiet), pause: remindAfter}
	}
	if now.Before(r.next) {
		return false
	}
	r.next, r.pause = now.Add(r.pause), min(2*r.pause, remindEvery)
	return true
}
