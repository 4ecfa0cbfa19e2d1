package hooks

import "time"

// Monitored is an optional interface of a store.Store whose primary a majority of monitors can replace, as Redis
// Sentinels do, while that primary still accepts writes. The store only reports facts. Package leasing decides
// when to stop.
type Monitored interface {
	// Isolation returns what the last successful Swap has found. It must not block.
	Isolation() Isolation
}

// Isolation describes a primary that accepts this node's writes while most of its monitors do not answer. It is
// zero if they answer, or if the store cannot tell.
type Isolation struct {
	FailOverAfter time.Duration // how long the monitors wait for a silent primary before they replace it
	LacksReplica  bool          // no replica follows the primary
}
