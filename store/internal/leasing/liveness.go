package leasing

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

const (
	// Status reports a node as silent once it has missed missedRenewals renewals, but normally not before
	// minSilence has passed: see silenceLimit.
	missedRenewals = 3
	minSilence     = 3 * time.Second

	// maxProbeTime limits how long an inspection waits for a renewal of a session that looks silent, before
	// it reports the session as silent.
	maxProbeTime = 3500 * time.Millisecond
)

// liveness estimates which nodes are alive, for status, the history and operators' requests. It is built for
// a single query and does not change any state.
//
// Expiry alone is not enough for that. Status must show a silent node before its session expires, and if all
// nodes have died, no node is left to expire their sessions. So liveness also looks at the timestamp of a
// session's last renewal. That compares the clocks of two hosts, so no lease ever depends on the result, and
// an inspection first waits to see whether a renewal arrives (see probeTimeLeft).
type liveness struct {
	clock
	sessions   *sessionTable
	self       *session // nil if this node has no session
	watchDelay time.Duration
}

// intervalOf returns the longest expected time between two renewals of s. The shorter interval that s
// announces applies only while s holds an id, and not in the first minSilence after it became a holder, when
// it may not have sped up yet.
func (l liveness) intervalOf(s *session) time.Duration {
	longest := slowestRenewInterval(l.sessions.timeout(s))
	isAnnounced := s.Interval > 0 && s.Interval <= longest.Milliseconds() // releases up to 0.3 do not announce an interval
	isNewHolder := s.holdingSince != 0 && l.now.Sub(s.holdingSince) < minSilence
	if !isAnnounced || !s.holdsAny() || isNewHolder {
		return longest
	}
	return time.Duration(s.Interval) * time.Millisecond
}

// sinceRenewal returns the time since the last renewal of a stored session. It uses this node's own clock if
// the node has seen the record change. Otherwise it also uses the timestamp in the record.
func (l liveness) sinceRenewal(s *session) time.Duration {
	watched := l.now.Sub(s.changedAt)
	if s.seenRenewed || s.unreadable != nil {
		return watched
	}
	return max(watched, l.timeOfDay().Sub(s.lastRenewal()))
}

// silence is like sinceRenewal, but does not count the time during which the session was allowed to rest.
func (l liveness) silence(s *session) time.Duration {
	return l.now.Sub(s.silentFrom(l.now.Add(-l.sinceRenewal(s))))
}

// isSilent reports whether a stored session has missed several renewals.
func (l liveness) isSilent(s *session) bool { return l.silence(s) > l.silenceLimit(s) }

func (l liveness) silenceLimit(s *session) time.Duration {
	ttl := l.sessions.timeout(s)
	limit := max(minSilence, min(missedRenewals*l.intervalOf(s), ttl/2)) + l.watchDelay
	return min(limit, ttl)
}

// looksDead reports whether a session that is not marked as ended appears to be dead: its record is missing,
// or it has been silent for longer than both its TTL and its ride-out time.
func (l liveness) looksDead(s *session) bool {
	if s.revision == "" || s == l.self {
		return s.revision == ""
	}
	return l.silence(s) > max(l.sessions.timeout(s), rideOutOf(s))
}

func (l liveness) isAlive(s *session) bool { return !isGone(s) && !l.looksDead(s) }

// isRenewing reports whether a session is alive and has been renewed recently.
func (l liveness) isRenewing(s *session) bool { return l.isAlive(s) && !l.isSilent(s) }

// probeTimeLeft returns how much longer this node must watch before every session that looks silent has had
// the time for another renewal.
func (l liveness) probeTimeLeft() time.Duration {
	const margin = 500 * time.Millisecond // allows for a renewal in transit
	var wait time.Duration
	for _, s := range l.sessions.byKey {
		if s.isLive() && l.isSilent(s) {
			probe := min(l.intervalOf(s)+margin+l.watchDelay, maxProbeTime)
			wait = max(wait, s.changedAt.Add(probe).Sub(l.now))
		}
	}
	return wait
}

// areAllSilent reports whether live sessions exist but none has been renewed recently. Unlike isSilent, it
// makes no allowance for rests, because even in a crowd some node renews about every second.
func (l liveness) areAllSilent() bool {
	found := false
	for _, s := range l.sessions.byKey {
		if l.isAlive(s) && l.sinceRenewal(s) <= l.silenceLimit(s) {
			return false
		}
		found = found || s.isLive()
	}
	return found
}

// reportedMembers returns the nodes that may be running a child, judging each node by its latest session. A
// node whose session was expired, but which may still be riding out an outage, is returned in missing instead
// of members.
func (l liveness) reportedMembers() (members, missing []highlander.Member) {
	latest := map[string]*session{}
	for _, s := range l.sessions.byKey {
		if other := latest[s.Node]; s.revision != "" && (other == nil || s.Since.After(other.Since)) {
			latest[s.Node] = s
		}
	}

	for node, s := range latest {
		mayHaveChild := s.Ended || s.holdsAny() // an expired session may have held ids that other nodes have since taken
		ridesOut := mayHaveChild && !l.isRenewing(s) && s.rideOutLeft(l.clock) > 0
		if node == "" || (!l.isAlive(s) && !ridesOut) {
			continue
		}
		member := s.member()
		member.Hint = s.Hint
		if !l.isRenewing(s) {
			member.SilentSince = s.lastRenewal()
		}
		if ridesOut {
			member.RidesOutUntil = s.lastRenewal().Add(rideOutOf(s))
		}
		if s.Ended {
			missing = append(missing, member)
		} else {
			members = append(members, member)
		}
	}
	return sortedByName(members), sortedByName(missing)
}

// reportedPause returns the pause for status to show: the roll call with the latest deadline among those that
// renewing sessions announce. It returns the zero value if there is none.
func (l liveness) reportedPause() highlander.Pause {
	var call rollCallValue
	for _, s := range l.sessions.byKey {
		if l.isRenewing(s) && s.RollCall.Until > call.Until {
			call = s.RollCall
		}
	}
	if call.Until == 0 {
		return highlander.Pause{}
	}
	cause := fmt.Sprintf("the server may have lost writes, and %s has not answered since", nodename.Host(call.Awaits))
	return highlander.Pause{Cause: cause, Until: time.UnixMilli(call.Until).UTC()}
}

// hasLiveSession reports whether the named node has a session that appears to be alive.
func (l liveness) hasLiveSession(node string) bool {
	for _, s := range l.sessions.byKey {
		if s.Node == node && !s.defunct && l.isAlive(s) {
			return true
		}
	}
	return false
}
