package leasing

import "time"

// validity computes when this node's leases end. It implements rules Renew, Valid and Ride out.
type validity struct {
	ttl     time.Duration
	rideOut time.Duration // Config.RideOut

	// renewedAt is when this node sent its newest confirmed renewal. Other nodes count the TTL from when they
	// see that renewal, which is later. So the session cannot expire for silence before renewedAt plus a TTL.
	renewedAt Instant

	sentAt        map[uint64]Instant // when each unconfirmed renewal was sent, by sessionValue.Beat
	awaitingSince Instant            // when this node began to wait for the next confirmation
	extension     extension
}

// restart resets the state for a new session. It backdates renewedAt by one renewal interval, so that the
// first renewal is due at once.
func (v *validity) restart(now Instant) {
	v.renewedAt = now.Add(-MaxRenewInterval(v.ttl))
	v.sentAt = map[uint64]Instant{}
	v.extension = extension{releases: map[ClaimID]bool{}}
}

// noteSent records the time just before a renewal is sent (rule Renew). Counting the TTL from that time, and
// not from the confirmation, keeps a slow reply from lengthening the leases.
func (v *validity) noteSent(beat uint64, now Instant) {
	if len(v.sentAt) == 0 {
		v.awaitingSince = now
	}
	v.sentAt[beat] = now
}

// confirm extends the leases after the watch has reported a renewal, which is identified by its
// sessionValue.Beat. It returns that renewal's latency. It returns false if no such renewal awaits
// confirmation, for example because the record was reverted to an older value.
func (v *validity) confirm(beat uint64, now Instant) (latency time.Duration, ok bool) {
	sentAt, ok := v.sentAt[beat]
	if !ok {
		return 0, false
	}

	// All other renewals that were sent, such as retries, expect the revision that this one has replaced. They
	// can no longer succeed, and waiting for them would look like an outage.
	clear(v.sentAt)
	v.renewedAt = max(v.renewedAt, sentAt)
	return now.Sub(sentAt), true
}

// safeEnd returns when the leases end under rule Valid: 2 % before the TTL is over. The margin allows for
// this node's clock being 1 % slow and another node's clock being 1 % fast.
func (v *validity) safeEnd() Instant { return v.renewedAt.Add(v.ttl * 98 / 100) }

// end returns when this node's leases end, including any extension under rule Ride out. It does not apply to
// a lease that has its own end time (claim.ownEnd).
func (v *validity) end() Instant { return max(v.safeEnd(), v.extension.end) }

// mayBegin reports whether a lease may begin for a child that needs stopWithin to stop (rule Begin). A lease
// must not begin while this node rides out an outage. Enough of the lease must also be left: even without
// another renewal, the child must be able to run for TTL/8 before it is told to stop.
func (v *validity) mayBegin(stopWithin time.Duration, now Instant) bool {
	minRun := v.ttl / 8
	return !v.isExtended() && stopAt(v.end(), stopWithin) >= now.Add(minRun)
}

// awaitsRenewal reports whether a renewal is unconfirmed, and when the oldest such renewal was sent.
func (v *validity) awaitsRenewal() (since Instant, awaits bool) {
	return v.awaitingSince, len(v.sentAt) > 0
}

// isServerUnreachable reports whether this node has waited at least minSilence for a renewal to be confirmed,
// or is riding out an outage.
func (v *validity) isServerUnreachable(now Instant) bool {
	since, awaits := v.awaitsRenewal()
	return v.isExtended() || (awaits && now.Sub(since) >= minSilence)
}

const (
	// rideOutStep is how far ahead a node extends its leases each time while it rides out an outage. The step
	// is short because a frozen node cannot stop its child. Its leases then end within one step, and the
	// guard (a separate supervising process) kills the child.
	rideOutStep = 3 * time.Second

	// rideOutInterval is the time between two extensions of the leases.
	rideOutInterval = rideOutStep / 6
)

// extension is the state of rule Ride out. With Config.RideOut, a node that cannot renew its session extends
// its own leases beyond safeEnd. This is the only rule that gives up safety: if only this node is cut off
// from the server, other nodes take its ids as usual, and two children of the same id run.
type extension struct {
	end    Instant // the extended end of the leases; has no effect once safeEnd is later
	stopAt Instant // when the first child would have had to stop without the extension

	// releases contains the claims whose child has returned but whose release is not stored yet. While there
	// are any, the node keeps extending its leases. If the leases ended instead, the node would abandon its
	// session, and could no longer store how each child ended.
	releases map[ClaimID]bool
}

// mayExtend reports whether this node should ride out an outage. Config.RideOut must be set, and the node
// must hold a lease or have a release that is not stored yet.
func (v *validity) mayExtend(isHolding bool) bool {
	return v.rideOut != 0 && (isHolding || len(v.extension.releases) > 0)
}

// extend implements rule Ride out: while a renewal is overdue, it extends the leases in steps of rideOutStep.
// It returns the time of its next call. The argument firstStop is when the first child must be told to stop if
// the leases are not extended any further.
func (v *validity) extend(firstStop, now Instant) Instant {
	stop := min(firstStop, v.end())
	since, awaits := v.awaitsRenewal()

	// Extend the leases only while a renewal is unconfirmed. Do not extend them once the time to stop a child
	// has passed, as it may have while this process was frozen.
	if !awaits || now >= stop {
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

// isExtended reports whether rule Ride out has extended this node's leases beyond safeEnd.
func (v *validity) isExtended() bool { return v.extension.end > v.safeEnd() }

// isRidingOut reports whether a child is running only because of the extension. Without the extension, the
// child would have been told to stop by now.
func (v *validity) isRidingOut(now Instant) bool { return v.isExtended() && now >= v.extension.stopAt }

func (v *validity) ridesOutUntil() Instant { return v.renewedAt.Add(v.rideOut) }

func (v *validity) awaitRelease(number ClaimID) { v.extension.releases[number] = true }

func (v *validity) confirmRelease(number ClaimID) { delete(v.extension.releases, number) }
