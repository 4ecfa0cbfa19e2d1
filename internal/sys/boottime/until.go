package boottime

import "time"

// Until returns how long it is until t. The wall clock and the monotonic clock in t
// disagree if the wall clock was set, or the machine was suspended, after t was made.
// Then the shorter time counts: a lease must not end too late. To store a moment, read
// Now first and then Until, and keep their sum.
func Until(t time.Time) time.Duration {
	now := time.Now()
	return min(t.Sub(now), t.Round(0).Sub(now.Round(0)))
}
