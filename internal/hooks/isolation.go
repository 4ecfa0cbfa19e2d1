package hooks

import "time"

// Monitored is an optional interface of a store.Store whose primary a majority of monitors can replace, as Redis
// Sentinels do, while that primary still accepts writes. The store only reports facts. Package leasing decides
// when to stop.
type Monitored interface {
	// Isolation must not block.
	Isolation() Isolation
}

// Isolation describes a primary that has accepted this node's last write without a replica, while most of its
// monitors did not answer. It is zero for any other primary, and if the store cannot tell.
type Isolation struct {
	FailOverAfter time.Duration // how long the monitors wait for a silent primary before they replace it

	// The times since most monitors, and since any replica, were last known to be there.
	WithoutMonitors, WithoutReplica time.Duration
}
