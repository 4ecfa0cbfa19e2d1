package hooks

import "time"

// Monitored is an optional interface of a store.Store whose primary a majority of monitors can replace, as Redis
// Sentinels do, while that primary still accepts writes. The store only reports facts. Package leasing decides
// when to stop.
type Monitored interface {
	// Isolation must not block.
	Isolation() Isolation
}

// Isolation describes a primary that has accepted this node's last write without one of its replicas, while most of its
// monitors did not answer. A replica that the store cannot see counts as missing. It is zero for any other primary.
type Isolation struct {
	FailOverAfter time.Duration // how long the monitors wait for a silent primary before they replace it

	// The times since most monitors, and since all replicas, were last known to be there.
	WithoutMonitors, WithoutReplica time.Duration
}
