package leasing

import "time"

const (
	// rideStep is how far ahead a node that rides out an outage extends its leases. If it freezes,
	// they end that much later, and the guard of a command kills it.
	rideStep = 3 * time.Second

	// rideInterval is how often it extends them.
	rideInterval = rideStep / 6
)

// ride is the extension of a node's leases beyond the rule Valid. With Config.RideOut, a node that
// cannot renew its session extends its leases by itself. This is the one rule that gives up safety:
// if only this node is cut off, others take its ids as usual.
type ride struct {
	end    Instant // of the leases; it has no effect once a renewal gives a later one
	stopAt Instant // when the first child would have had to stop without the extension

	// releases has the claims whose child has returned, and whose release is not stored yet. The session
	// is extended for them too: only under that session can the release say how the child has ended.
	releases map[ClaimID]bool
}

// isExtended reports whether the leases of this node last longer than its renewals justify.
func (v *validity) isExtended() bool { return v.ride.end > v.safeEnd() }

// isRidingOut reports whether a child would have been told to stop by now, but for the extension.
func (v *validity) isRidingOut(now Instant) bool { return v.isExtended() && now >= v.ride.stopAt }

func (v *validity) ridesOutUntil() Instant { return v.renewedAt.Add(v.rideOut) }

func (v *validity) awaitRelease(number ClaimID) { v.ride.releases[number] = true }

func (v *validity) confirmRelease(number ClaimID) { delete(v.ride.releases, number) }

// mayExtend reports whether riding out is enabled, and a lease or a release needs the session.
func (v *validity) mayExtend(isHolding bool) bool {
	return v.rideOut != 0 && (isHolding || len(v.ride.releases) > 0)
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

	if later := min(now.Add(rideStep), v.ridesOutUntil()); later > stop {
		if !v.isExtended() {
			v.ride.stopAt = stop
		}
		v.ride.end = v.end().Add(later.Sub(stop))
	}
	return now.Add(rideInterval)
}

// IsRidingOut reports whether a child runs here that would have been stopped without Config.RideOut.
func (n *Node) IsRidingOut() bool { return n.IsHolding() && n.validity.isRidingOut(n.now) }

// RidesOutUntil returns when the children are told to stop, unless a renewal is confirmed before.
func (n *Node) RidesOutUntil() Instant { return n.validity.ridesOutUntil() }

// rideOut extends the leases during an outage. It returns when to look again.
func (n *Node) rideOut() Instant {
	if !n.validity.mayExtend(n.IsHolding()) {
		return Never
	}
	if n.validity.isExtended() && n.own.current.Ended {
		n.abandonRide()
		return Never
	}
	return n.validity.extend(n.claims.firstStopAt(n.validity.end()), n.now)
}

// abandonRide stops all children, as another node has expired the session under which they run.
func (n *Node) abandonRide() {
	for _, id := range n.ids {
		if c := id.lease; c != nil && !c.stopping {
			n.ready.Lost = append(n.ready.Lost, n.claims.concede(c, &n.validity, n.now))
			n.agenda.mark(id)
		}
	}
}

// rideOutOf returns for how long after its last renewal the node of a session may ride out an outage.
func rideOutOf(s *session) time.Duration {
	return time.Duration(min(max(s.RideOut, 0), MaxRideOut.Milliseconds())) * time.Millisecond
}

// rideLeft returns for how long the children of a silent or expired session may go on, by the time
// of day. It is for status only.
func (s *session) rideLeft(clock clock) time.Duration {
	return min(rideOutOf(s), s.lastRenewal().Add(rideOutOf(s)).Sub(clock.timeOfDay()))
}
