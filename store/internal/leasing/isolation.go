package leasing

import (
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

// isolation implements rule Fence.
//
// If a netsplit cuts this node off together with the primary, its renewals succeed, and no probe can reach the new
// primary. A fail-over needs both a majority of the monitors and a replica, so the node infers the split from
// missing both. It stops as late as is safe, because a restart of those servers looks the same.
type isolation struct {
	// isCutOff is true if this node and its primary may be on the small side of a netsplit. No lease begins
	// then, because a holder on the other side may keep its child through the fail-over.
	isCutOff bool

	failOverAt Instant // the earliest time at which a replica may be promoted, if isCutOff
}

func (i *isolation) note(found hooks.Isolation, now Instant) {
	i.isCutOff = found.FailOverAfter > 0
	i.failOverAt = now.Add(max(found.FailOverAfter-found.WithoutMonitors, -found.WithoutReplica))
}

// stopAt returns when this node must stop its children, or Never. The nodes on a new primary wait a TTL for this
// node (rule Roll call), and a child needs up to half of that to stop.
func (i *isolation) stopAt(ttl time.Duration) Instant {
	if !i.isCutOff {
		return Never
	}
	return i.failOverAt.Add(ttl / 2)
}

// SetIsolation tells the node what the store knows about its primary. Call it after SetServerCause.
func (n *Node) SetIsolation(found hooks.Isolation) {
	wasCutOff := n.isolation.isCutOff
	if n.isolation.note(found, n.now); n.isolation.isCutOff != wasCutOff {
		n.agenda.markAll(n.ids)
	}
	if n.isolation.isCutOff {
		n.SetServerCause(servererr.Isolated)
	}
}
