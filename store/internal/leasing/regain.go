package leasing

import (
	"time"

	"highlander/internal/placement"
)

// After an outage of the server, all nodes have lost their leases, and they reconnect in any order.
// These rules keep the order of placement from turning into a race.

// recovery is the end of the last outage, as the renewals of this node show it.
type recovery struct {
	ttl time.Duration

	confirmedAt Instant       // the last renewal; zero before the first
	at          Instant       // the first renewal after the outage; zero if there was none
	steadyAt    Instant       // the first renewal since the start or the outage
	lag         time.Duration // how much later another node may recover
}

func (r *recovery) noteRenewal(now Instant) {
	if _, isSteady := r.steadySince(now); !isSteady {
		r.steadyAt = now
		if r.confirmedAt != 0 {
			r.at = now
			r.lag = max(MaxWatchRetry(r.ttl), RefusalPause(now.Sub(r.confirmedAt)))
		}
	}
	r.confirmedAt = now
}

// steadySince reports whether the renewals of this node are being confirmed, and since when.
func (r *recovery) steadySince(now Instant) (since Instant, isSteady bool) {
	return r.steadyAt, r.confirmedAt != 0 && now.Sub(r.confirmedAt) <= r.ttl/2
}

// wasLost reports whether the record still shows a lease that this node could not renew in time.
func (id *idState) wasLost() bool {
	return id.ended != nil && id.ended.token == id.Token && isLoss(id.ended.end)
}

// regains reports whether this node, with a rank, keeps an id whose lease it has lost.
func (id *idState) regains(own placement.Rank) bool {
	return id.wasLost() && !id.isMoving() && own.Regains(id.HeirRank)
}

// defersRelease reports whether this node holds back the release of a lost lease until the next
// renewal. A release during the outage would name a holder from a time at which none can begin. And
// one that comes before this node waits again would erase its rank from the record.
func (n *Node) defersRelease(id *idState) bool {
	if !id.wasLost() {
		return false
	}

	inOutage := n.recovery.confirmedAt < id.ended.lostAt
	isPlaced := id.HolderRank != placement.Rank{} || id.HeirRank != placement.Rank{}
	return inOutage || isPlaced && len(id.waiting) == 0 && n.validity.renewedAt < id.ended.at
}

// reconnectedAt returns by when all nodes should be back after an outage, or zero if that has passed.
// pausedUntil is the earliest time at which this node may take the id. The wait is under 2 s, or 11 s
// after an outage of more than three minutes, when nodes that were refused retry less often.
func (n *Node) reconnectedAt(id *idState, pausedUntil Instant) Instant {
	followsOutage := n.recovery.at != 0 || id.Token < id.topToken // a short one may have lost the record
	lag := max(n.recovery.lag, MaxWatchRetry(n.config.TTL))
	until := max(pausedUntil, n.recovery.at).Add(lag + heirHeadStart)
	if !followsOutage || n.now >= until {
		return 0
	}
	return until
}

// takesBack reports whether this node takes a free spread id without a head start for its heir: after
// an outage, the heir is waiting for this node.
func (n *Node) takesBack(id *idState, pausedUntil Instant) bool {
	return id.waiting[0].Placement.Spread && n.reconnectedAt(id, pausedUntil) != 0 && n.heldLast(id)
}

// reconnectWait returns until when this node leaves a free id to a better holder or heir, which may
// only be slower to reconnect.
func (n *Node) reconnectWait(id *idState, pausedUntil Instant) Instant {
	until := n.reconnectedAt(id, pausedUntil)
	if until == 0 {
		return 0
	}

	isOther := func(s *session) bool { return s != nil && !s.Closed && s.Node != n.config.Name }
	own := n.rankOf(id.waiting[0])
	betterHolder := isOther(id.holder) && id.HolderRank.Regains(own)
	switch {
	case n.heldLast(id):
		// The others cannot know that its child has failed in the outage, and wait for it. If it
		// waited for them in turn, the first node to reconnect would get all ids.
		own.Last, own.Failed = false, false
	case id.holder == nil:
		betterHolder = own.Spread
	}
	if betterHolder || (isOther(id.heir) && id.HeirRank.Outranks(own)) {
		return until
	}
	return 0
}

// heldLast reports whether this node is the last one that has held a free id.
func (n *Node) heldLast(id *idState) bool {
	if id.holder != nil {
		return id.holder.Node == n.config.Name
	}
	if ends := id.History.ends(); len(ends) > 0 {
		return ends[0].Node == n.config.Name
	}
	return id.ended != nil // the server has lost the record
}
