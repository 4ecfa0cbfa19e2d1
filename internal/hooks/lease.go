package hooks

import "time"

// Lifetime is the part of highlander.LeaseInfo that says how long a lease lasts.
type Lifetime interface {
	Done() <-chan struct{}
	Expires() time.Time
}

// IsHeld reports whether a lease still lasts. It also reads the clock: after a freeze, the cluster
// may not have noticed the loss yet.
func IsHeld(lease Lifetime) bool {
	select {
	case <-lease.Done():
		return false
	default:
		expires := lease.Expires()
		return expires.IsZero() || time.Until(expires) > 0
	}
}

// Pinner is an optional interface of a lease that can be kept from moving for a time.
type Pinner interface {
	// Pin keeps placement from moving the lease until Unpin; an operator still can. It reports
	// false, and does nothing, if the holder has been asked to move already.
	Pin() bool

	// Unpin lets placement move the lease again.
	Unpin()
}

// LossFinder is an optional interface of a lease whose server may lose the records of ids.
type LossFinder interface {
	// IsLost reports whether an id that once had a holder, and is not listed, has lost its record.
	// Otherwise an operator has had it forgotten.
	IsLost(id string) bool
}

// Returner is an optional interface of a lease whose cluster can forget ids.
type Returner interface {
	// WasForgotten reports whether this is the first lease since the id was forgotten. It is a hint,
	// and false if the cluster does not know.
	WasForgotten() bool
}

// MoveChecker is an optional interface of a lease whose cluster may pause new leases.
type MoveChecker interface {
	// CheckMove returns an error if no node could take the id over now.
	CheckMove() error
}

// Rider is an optional interface of a lease that can outlast an outage of its server.
type Rider interface {
	// IsRidingOut reports whether the lease lasts only for that reason. Another node may then hold
	// the id too, so the child may go on, but must not be started again.
	IsRidingOut() bool

	// RideLeft returns for how much longer the node would ride out an outage. Until then it keeps
	// trying to store the release of the lease.
	RideLeft() time.Duration
}
