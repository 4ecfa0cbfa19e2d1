package leasing

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

const (
	// "highlander status" reports a node as silent once it has missed missedRenewals renewals, but normally
	// not before minSilence has passed: see silenceLimit.
	missedRenewals = 3
	minSilence     = 3 * time.Second

	// maxProbeTime limits how long an inspection waits to see whether a session that looks silent is renewed
	// after all: see probeTimeLeft.
	maxProbeTime = 3500 * time.Millisecond
)

// liveness estimates which nodes are alive, for "highlander status", for the history, and for operators'
// requests. It is built for a single query and does not change any state.
//
// It is not enough to check whether a session is marked as ended. "highlander status" must show a silent node
// before its session expires, and if all nodes have died, no node is left to expire their sessions. So
// liveness also compares the timestamp of a session's last renewal with this node's wall clock. The clocks of
// two hosts can differ, so no lease ever depends on the result, and an inspection first waits to see whether
// a renewal arrives (see probeTimeLeft).
type liveness struct {
	clock
	sessions   *sessionTable
	self       *session // nil if this node has no session
	watchDelay time.Duration
}

// intervalOf returns the longest expected time between two renewals of s. A session announces the shorter
// interval at which it renews while it holds an id. intervalOf uses that interval only once s has been a
// holder for minSilence, because a new holder may not have switched to it yet.
func (l liveness) intervalOf(s *session) time.Duration {
	longest := slowestRenewInterval(l.sessions.timeout(s))
	isAnnounced := s.Interval > 0 && s.Interval <= longest.Milliseconds() // releases up to 0.3 do not announce an interval
	isNewHolder := s.holdingSince != 0 && l.now.Sub(s.holdingSince) < minSilence
	if !isAnnounced || !s.holdsAny() || isNewHolder {
		return longest
	}
	return time.Duration(s.Interval) * time.Millisecond
}

// sinceRenewal returns the time since the last renewal of a stored session. If this node has seen the record
// change, it measures from that change. Otherwise it also considers the timestamp in the record, because the
// renewal may be much older than this node's watch.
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

// probeTimeLeft returns how much longer this node must watch the sessions that look silent. Each such session
// gets the time for one more renewal, up to maxProbeTime, to show that its node is alive.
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
// does not allow extra time for resting nodes, because a crowd as a whole still renews often.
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

// reportedMembers returns the nodes that may be running a child, judging each node by its latest session. The
// second result lists the nodes whose session was expired but which may still be riding out an outage. The
// first result lists all the others.
func (l liveness) reportedMembers() (members, missing []highlander.Member) {
	latest := map[string]*session{}
	for _, s := range l.sessions.byKey {
		if other := latest[s.Node]; s.revision != "" && (other == nil || s.Since.After(other.Since)) {
			latest[s.Node] = s
		}
	}

	for node, s := range latest {
		// If the session has ended, its node may still run a child whose id another node has taken.
		mayHaveChild := s.Ended || s.holdsAny()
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

// reportedPause returns the pause that "highlander status" shows. It considers the roll calls announced by
// sessions that are being renewed, and picks the roll call with the latest deadline. It returns the zero
// value if there is none.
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
