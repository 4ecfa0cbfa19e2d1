package leasing

import (
	"time"

	"highlander/internal/placement"
)

// After an outage of the server, all nodes have lost their leases, and they reconnect in any order.
// These rules keep the order of placement from turning into a race.

// recovery is the end of the last outage, as the renewals of this node show it.
type recovery struct {
	confirmedAt Instant       // the last renewal; zero before the first
	at          Instant       // the first renewal after the outage; zero if there was none
	lag         time.Duration // how much later another node may recover
}

func (r *recovery) noteRenewal(now Instant, ttl time.Duration) {
	if gap := now.Sub(r.confirmedAt); r.confirmedAt != 0 && gap > ttl/2 {
		r.at = now
		r.lag = max(MaxWatchRetry(ttl), RefusalPause(gap))
	}
	r.confirmedAt = now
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
	return inOutage || isPlaced && len(id.waiting) == 0 && n.renewedAt < id.ended.at
}

// reconnectWait returns until when this node leaves the id of an expired session to a better holder
// or heir, which may only be slower to reconnect.
func (n *Node) reconnectWait(id *idState) Instant {
	isOther := func(s *session) bool { return s != nil && !s.Closed && s.Node != n.config.Name }
	own := n.rankOf(id.waiting[0])
	betterHolder := isOther(id.holder) && id.HolderRank.Regains(own)
	betterHeir := isOther(id.heir) && id.HeirRank.Outranks(own)
	if n.recovery.at == 0 || !betterHolder && !betterHeir {
		return 0
	}
	return max(n.pausedUntil, n.recovery.at).Add(n.recovery.lag + heirHeadStart)
}
