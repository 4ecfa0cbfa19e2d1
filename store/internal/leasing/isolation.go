package leasing

import (
	"time"

	"highlander/internal/hooks"
)

// detectionTime is how long a store with default time-outs may need to notice that the monitors or the replicas
// are gone, plus a second for the drift of clocks.
const detectionTime = 6 * time.Second

// isolation implements rule Fence.
//
// If a netsplit cuts this node off together with the primary, its renewals succeed, and no probe can reach the new
// primary. A fail-over needs both a majority of the monitors and a replica, so the node infers the split from
// missing both. It stops as late as is safe, because most splits end before the monitors act.
type isolation struct {
	failOverAt Instant // from when the silent monitors may replace the primary; Never while they answer
	aloneAt    Instant // since when the primary has lacked a replica while they were silent, or Never
}

// note records a report of the store, about a state that may have begun at since.
func (i *isolation) note(found hooks.Isolation, since Instant) {
	switch {
	case found.FailOverAfter == 0:
		i.failOverAt, i.aloneAt = Never, Never
	case found.LacksReplica:
		i.failOverAt, i.aloneAt = min(i.failOverAt, since.Add(found.FailOverAfter)), min(i.aloneAt, since)
	default:
		i.failOverAt, i.aloneAt = min(i.failOverAt, since.Add(found.FailOverAfter)), Never
	}
}

// isCutOff reports whether this node and its primary may be on the small side of a netsplit. No lease begins
// then, because a holder on the other side may keep its child through the fail-over.
func (i *isolation) isCutOff() bool { return i.aloneAt != Never }

// stopAt returns when this node must stop its children, or Never. Another node can take its ids once a replica has
// been promoted, and the last renewal on that replica is a TTL old. A child needs up to half a TTL to stop.
// The roll call on the new primary is left as a margin.
func (i *isolation) stopAt(ttl time.Duration) Instant {
	if !i.isCutOff() {
		return Never
	}
	return max(i.failOverAt, i.aloneAt.Add(ttl)).Add(-ttl / 2)
}

// SetIsolation tells the node what its last write has found out about the primary.
func (n *Node) SetIsolation(found hooks.Isolation) {
	wasCutOff := n.isolation.isCutOff()
	n.isolation.note(found, n.now.Add(-detectionTime-n.config.RenewInterval))
	if n.isolation.isCutOff() != wasCutOff {
		n.agenda.markAll(n.ids)
	}
}
