package child

import "time"

// Lease is the part of highlander.LeaseInfo that says how long a lease lasts.
type Lease interface {
	Done() <-chan struct{}
	Expires() time.Time
}

// IsHeld reports whether a lease still lasts. It also reads the clock: after a freeze, the cluster
// may not have noticed the loss yet.
func IsHeld(lease Lease) bool {
	select {
	case <-lease.Done():
		return false
	default:
		expires := lease.Expires()
		return expires.IsZero() || time.Until(expires) > 0
	}
}
