package leasing

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

// A report must show a node that has gone silent before its session expires, and when all nodes have
// died, nobody expires their sessions at all. So a report also judges by the time of the last
// renewal. That compares two clocks, so it is never used for a lease, and a node first watches the
// session for as long as a renewal takes.

const (
	// A node is silent once it has missed so many renewals, but not before minSilence.
	missedRenewals = 3
	minSilence     = 3 * time.Second

	// maxProbeTime limits how long a node watches a session that looks silent before it says so.
	maxProbeTime = 3500 * time.Millisecond
)

// intervalOf returns how soon a session will be renewed. Releases up to 0.3 do not state that. A new
// holder gets a moment for its first renewal.
func (n *Node) intervalOf(s *session) time.Duration {
	longest := slowestRenewInterval(n.timeout(s))
	isNewHolder := s.holdingSince != 0 && n.now.Sub(s.holdingSince) < minSilence
	if !s.holdsAny() || isNewHolder || s.Interval <= 0 || s.Interval > longest.Milliseconds() {
		return longest
	}
	return time.Duration(s.Interval) * time.Millisecond
}

// silence returns for how long a stored session has not been renewed.
func (n *Node) silence(s *session) time.Duration {
	watched := n.now.Sub(s.changedAt)
	if s.seenRenewed || s.unreadable != nil {
		return watched
	}
	return max(watched, n.timeOfDay().Sub(s.lastRenewal()))
}

// isSilent reports whether a stored session has missed several renewals.
func (n *Node) isSilent(s *session) bool {
	ttl := n.timeout(s)
	limit := max(minSilence, min(missedRenewals*n.intervalOf(s), ttl/2)) + n.watch.delay
	return n.silence(s) > min(limit, ttl)
}

// looksDead reports whether a session that has not ended can no longer have a child.
func (n *Node) looksDead(s *session) bool {
	if s.revision == "" || s == n.own.current {
		return s.revision == ""
	}
	return n.silence(s) > max(n.timeout(s), rideOutOf(s))
}

func (n *Node) isAlive(s *session) bool { return !isGone(s) && !n.looksDead(s) }

// isRenewing reports whether the node of a session renews it.
func (n *Node) isRenewing(s *session) bool { return n.isAlive(s) && !n.isSilent(s) }

// CanInspectIn returns how long this node has to go on watching before Inspect can tell a silent
// session from one whose clock is behind.
func (n *Node) CanInspectIn() time.Duration {
	const margin = 500 * time.Millisecond // for a renewal that is on its way
	var wait time.Duration
	for _, s := range n.sessions {
		if s.isLive() && n.isSilent(s) {
			probe := min(n.intervalOf(s)+margin+n.watch.delay, maxProbeTime)
			wait = max(wait, s.changedAt.Add(probe).Sub(n.now))
		}
	}
	return wait
}

// AreAllSilent reports whether there are sessions, and none is being renewed. Either all nodes have
// died, or the server refuses writes.
func (n *Node) AreAllSilent() bool {
	found := false
	for _, s := range n.sessions {
		if n.isRenewing(s) {
			return false
		}
		found = found || s.isLive()
	}
	return found
}

// TestWrite returns a write that changes nothing, to find out whether the server accepts any.
func (n *Node) TestWrite() (_ Record, found bool) {
	for _, id := range n.ids {
		if id.revision != "" && id.unreadable == nil {
			return Record{key: id.key, revision: id.revision, id: id.idValue}, true
		}
	}
	return Record{}, false
}

// reportedMembers returns the nodes that may run a child, each by its latest session. Those whose
// session was expired while they ride out an outage are missing.
func (n *Node) reportedMembers() (members, missing []highlander.Member) {
	latest := map[string]*session{}
	for _, s := range n.sessions {
		if other := latest[s.Node]; s.revision != "" && (other == nil || s.Since.After(other.Since)) {
			latest[s.Node] = s
		}
	}

	for node, s := range latest {
		ridesOut := !n.isRenewing(s) && n.rideLeft(s) > 0 && (s.Ended || s.holdsAny())
		if node == "" || (!n.isAlive(s) && !ridesOut) {
			continue
		}
		member := s.member()
		member.Hint = s.Hint
		if !n.isRenewing(s) {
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
func (n *Node) reportedPause() highlander.Pause {
	var call rollCallValue
	for _, s := range n.sessions {
		if n.isRenewing(s) && s.RollCall.Until > call.Until {
			call = s.RollCall
		}
	}
	if call.Until == 0 {
		return highlander.Pause{}
	}
	cause := fmt.Sprintf("the server may have lost writes, and %s has not answered since", nodename.Host(call.Awaits))
	return highlander.Pause{Cause: cause, Until: time.UnixMilli(call.Until).UTC()}
}
