package leasing

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

const (
	// A node is silent once it has missed so many renewals, but not before minSilence.
	missedRenewals = 3
	minSilence     = 3 * time.Second

	// maxProbeTime limits how long a node watches a session that looks silent before it says so.
	maxProbeTime = 3500 * time.Millisecond
)

// liveness judges, at one moment, which nodes are alive. It is for reports and the history, and
// changes nothing.
//
// A report must show a node that has gone silent before its session expires, and when all nodes have
// died, nobody expires their sessions at all. So liveness also judges by the time of the last
// renewal. That compares two clocks, so it is never used for a lease, and a node first watches the
// session for as long as a renewal takes.
type liveness struct {
	clock
	sessions   *sessionTable
	self       *session // nil if this node has no session
	watchDelay time.Duration
}

// intervalOf returns how soon a session will be renewed. The interval that it states applies only
// while it holds an id, and a new holder gets a moment for its first renewal.
func (l liveness) intervalOf(s *session) time.Duration {
	longest := slowestRenewInterval(l.sessions.timeout(s))
	isAnnounced := s.Interval > 0 && s.Interval <= longest.Milliseconds() // releases up to 0.3 state none
	isNewHolder := s.holdingSince != 0 && l.now.Sub(s.holdingSince) < minSilence
	if !isAnnounced || !s.holdsAny() || isNewHolder {
		return longest
	}
	return time.Duration(s.Interval) * time.Millisecond
}

// sinceRenewal returns for how long a stored session has not been renewed.
func (l liveness) sinceRenewal(s *session) time.Duration {
	watched := l.now.Sub(s.changedAt)
	if s.seenRenewed || s.unreadable != nil {
		return watched
	}
	return max(watched, l.timeOfDay().Sub(s.lastRenewal()))
}

// silence is sinceRenewal without the time of a rest.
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

// looksDead reports whether a session that has not ended can no longer have a child.
func (l liveness) looksDead(s *session) bool {
	if s.revision == "" || s == l.self {
		return s.revision == ""
	}
	return l.silence(s) > max(l.sessions.timeout(s), rideOutOf(s))
}

func (l liveness) isAlive(s *session) bool { return !isGone(s) && !l.looksDead(s) }

// isRenewing reports whether the node of a session renews it.
func (l liveness) isRenewing(s *session) bool { return l.isAlive(s) && !l.isSilent(s) }

// probeTimeLeft returns how much longer this node has to watch the sessions that look silent.
func (l liveness) probeTimeLeft() time.Duration {
	const margin = 500 * time.Millisecond // for a renewal that is on its way
	var wait time.Duration
	for _, s := range l.sessions.byKey {
		if s.isLive() && l.isSilent(s) {
			probe := min(l.intervalOf(s)+margin+l.watchDelay, maxProbeTime)
			wait = max(wait, s.changedAt.Add(probe).Sub(l.now))
		}
	}
	return wait
}

// areAllSilent reports whether there are live sessions, and none has been renewed lately. A rest is no
// excuse here: in a crowd, some node renews every second or so.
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

// reportedMembers returns the nodes that may run a child, each by its latest session. Those whose
// session was expired while they ride out an outage are missing.
func (l liveness) reportedMembers() (members, missing []highlander.Member) {
	latest := map[string]*session{}
	for _, s := range l.sessions.byKey {
		if other := latest[s.Node]; s.revision != "" && (other == nil || s.Since.After(other.Since)) {
			latest[s.Node] = s
		}
	}

	for node, s := range latest {
		mayHaveChild := s.Ended || s.holdsAny() // the ids of an expired session have other holders by now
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

// reportedPause returns the pause that lasts longest among those that the sessions show.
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

// hasLiveSession reports whether a node is known to be running.
func (l liveness) hasLiveSession(node string) bool {
	for _, s := range l.sessions.byKey {
		if s.Node == node && !s.defunct && l.isAlive(s) {
			return true
		}
	}
	return false
}
