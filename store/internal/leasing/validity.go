package leasing

import (
	"maps"
	"time"
)

// validity decides how long the leases of this node last: the rules Renew, Valid and Ride out.
type validity struct {
	ttl     time.Duration
	rideOut time.Duration // Config.RideOut

	// renewedAt is when the newest renewal that the watch has reported was sent. No other node can
	// have seen that renewal earlier, so none expires the session before a TTL from then.
	renewedAt Instant

	sentAt        map[uint64]Instant // by beat, the renewals that the watch has not reported yet
	awaitingSince Instant            // see awaitsRenewal
	extension     extension
}

// restart begins a new session, whose first renewal is due at once.
func (v *validity) restart(now Instant) {
	v.renewedAt = now.Add(-MaxRenewInterval(v.ttl))
	v.sentAt = map[uint64]Instant{}
	v.extension = extension{releases: map[ClaimID]bool{}}
}

// noteSent is the rule Renew: the node notes its clock before it sends a renewal.
func (v *validity) noteSent(beat uint64, now Instant) {
	if len(v.sentAt) == 0 {
		v.awaitingSince = now
	}
	v.sentAt[beat] = now
}

// confirm extends the leases, because the watch has reported a renewal. It ignores a beat that is not
// outstanding, as in a record that was set back.
func (v *validity) confirm(beat uint64, now Instant) (latency time.Duration, ok bool) {
	sentAt, ok := v.sentAt[beat]
	if !ok {
		return 0, false
	}
	maps.DeleteFunc(v.sentAt, func(other uint64, _ Instant) bool { return other <= beat })
	v.renewedAt = max(v.renewedAt, sentAt)
	v.awaitingSince = now
	return now.Sub(sentAt), true
}

// forgetSent gives up on the outstanding renewals. After a confirmation, they expect an outdated revision.
func (v *validity) forgetSent() { clear(v.sentAt) }

// safeEnd is the rule Valid: leases end 2 % before the TTL is over, which allows for two clocks that
// are each within 1 % of the true rate.
func (v *validity) safeEnd() Instant { return v.renewedAt.Add(v.ttl * 98 / 100) }

// end returns when the leases that are renewed with the session end.
func (v *validity) end() Instant { return max(v.safeEnd(), v.extension.end) }

// mayBegin reports whether a child may start. It may not if it would soon be told to stop again, or
// while this node rides out an outage.
func (v *validity) mayBegin(stopWithin time.Duration, now Instant) bool {
	minRun := v.ttl / 8
	return !v.isExtended() && stopAt(v.end(), stopWithin) >= now.Add(minRun)
}

// awaitsRenewal reports whether the watch has yet to report a renewal, and since when it has
// reported none.
func (v *validity) awaitsRenewal() (since Instant, awaits bool) {
	return v.awaitingSince, len(v.sentAt) > 0
}

// isServerUnreachable reports whether this node has waited for seconds for a renewal, or rides out an outage.
func (v *validity) isServerUnreachable(now Instant) bool {
	since, awaits := v.awaitsRenewal()
	return v.isExtended() || (awaits && now.Sub(since) >= minSilence)
}

const (
	// rideOutStep is how far ahead a node that rides out an outage extends its leases. If it freezes,
	// they end that much later, and the guard of a command kills it.
	rideOutStep = 3 * time.Second

	// rideOutInterval is how often it extends them.
	rideOutInterval = rideOutStep / 6
)

// extension is the extension of a node's leases beyond the rule Valid. With Config.RideOut, a node that
// cannot renew its session extends its leases by itself. This is the one rule that gives up safety:
// if only this node is cut off, others take its ids as usual.
type extension struct {
	end    Instant // of the leases; it has no effect once a renewal gives a later one
	stopAt Instant // when the first child would have had to stop without the extension

	// releases has the claims whose child has returned, and whose release is not stored yet. The session
	// is extended for them too: only under that session can the release say how the child has ended.
	releases map[ClaimID]bool
}

// mayExtend reports whether riding out is enabled, and a lease or a release needs the session.
func (v *validity) mayExtend(isHolding bool) bool {
	return v.rideOut != 0 && (isHolding || len(v.extension.releases) > 0)
}

// extend is the rule Ride out. firstStop is when the first child has to be told to stop, as the leases
// stand. It returns when to look again.
func (v *validity) extend(firstStop, now Instant) Instant {
	stop := min(firstStop, v.end())
	since, awaits := v.awaitsRenewal()
	if !awaits || now >= stop { // a deadline that has passed, as in a freeze, is never extended
		return Never
	}
	if overdueAt := since.Add(writeTimeout(v.ttl)); now < overdueAt {
		return overdueAt
	}

	if later := min(now.Add(rideOutStep), v.ridesOutUntil()); later > stop {
		if !v.isExtended() {
			v.extension.stopAt = stop
		}
		v.extension.end = v.end().Add(later.Sub(stop))
	}
	return now.Add(rideOutInterval)
}

// isExtended reports whether the leases of this node last longer than its renewals justify.
func (v *validity) isExtended() bool { return v.extension.end > v.safeEnd() }

// isRidingOut reports whether a child would have been told to stop by now, but for the extension.
func (v *validity) isRidingOut(now Instant) bool { return v.isExtended() && now >= v.extension.stopAt }

func (v *validity) ridesOutUntil() Instant { return v.renewedAt.Add(v.rideOut) }

func (v *validity) awaitRelease(number ClaimID) { v.extension.releases[number] = true }

func (v *validity) confirmRelease(number ClaimID) { delete(v.extension.releases, number) }
