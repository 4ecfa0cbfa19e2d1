package rollout

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/hooks"
)

const (
	// fallbackDelay is how long no other revision has to be at work before a node that stood aside steps in.
	// It outlasts the reconnection of the others after an outage, and their first back-offs.
	fallbackDelay = 30 * time.Second

	// retryTime is how long after its first failure a revision is tried again. Each try restarts the old
	// program, which must not happen when nobody watches the rollout any more.
	retryTime = time.Minute
)

// retryPauses are the pauses between the tries.
var retryPauses = [...]time.Duration{5 * time.Second, 15 * time.Second, 30 * time.Second}

// candidate is a node with a revision, and what it knows of the other nodes of its id. It does no I/O
// and reads no clock.
type candidate struct {
	id  string
	own RevisionState

	// As of the last report.
	holder, next string                   // nodes; empty for none
	others       map[string]RevisionState // by node, without silent ones; zero for a holder or heir without a revision
	trialNode    string                   // the node of this revision that alone tries it

	fallbackAt time.Time // before that, another revision counts as being at work
	retryUntil time.Time
}

// WhyAside returns why a member of a report does not wait for an id because of its revision, or nil.
func WhyAside(report highlander.Report, id string, m highlander.Member, now time.Time) error {
	own, found := RevisionStateOf(m)
	if !found || !own.IsOf(id) {
		return nil
	}
	c := candidate{id: id, own: own}
	c.noteReport(report, now)
	return c.whyStandAside(now)
}

// noteReport takes in what the cluster knows.
func (c *candidate) noteReport(report highlander.Report, now time.Time) {
	var id highlander.IDStatus
	if i := slices.IndexFunc(report.IDs, func(s highlander.IDStatus) bool { return s.ID == c.id }); i >= 0 {
		id = report.IDs[i]
	}
	c.holder, c.next = id.Holder.Node, id.Holder.Next

	c.others = map[string]RevisionState{}
	var peers []RevisionState // of this revision, including this node; the oldest first
	byAge := func(a, b highlander.Member) int { return a.Since.Compare(b.Since) }
	for _, m := range slices.SortedStableFunc(slices.Values(report.Members), byAge) {
		s, _ := RevisionStateOf(m)
		switch {
		case m.Node == c.own.Node: // a coordinator of an earlier release shows no hints
			peers = append(peers, c.own)
		case !m.SilentSince.IsZero():
		case s.IsOf(c.id):
			c.others[m.Node] = s
			if s.Revision == c.own.Revision {
				peers = append(peers, s)
			}
		case m.Node == c.holder || m.Node == c.next:
			c.others[m.Node] = RevisionState{}
		}
	}
	c.adoptPeerResults(append(peers, c.own)) // the report may not list this node yet

	switch {
	case c.isOtherRevisionAvailable():
		c.fallbackAt = now.Add(fallbackDelay)
	case c.holder == c.own.Node: // there is nobody to give the id back to
		c.fallbackAt = time.Time{}
	}
}

// adoptPeerResults adopts the latest result that any node of this revision has had. The node of the latest
// failure makes the next try, or else the oldest node.
func (c *candidate) adoptPeerResults(peers []RevisionState) {
	lastFailed := slices.MaxFunc(peers, func(a, b RevisionState) int { return a.FailedAt.Compare(b.FailedAt) })
	c.trialNode = lastFailed.Node

	c.own.Passed, c.own.passedAt = false, time.Time{}
	for _, s := range peers {
		if s.passedAt.After(lastFailed.FailedAt) || !c.isOnTrial(s) {
			c.notePass(s.passedAt)
		}
	}
}

// isOnTrial reports whether a revision has yet to pass, or a node that it replaces is there.
func (c *candidate) isOnTrial(s RevisionState) bool { return !s.Passed || c.hasOldRelease(s) }

// hasOldRelease reports whether another node has no revision, or a revision that has passed before s.
func (c *candidate) hasOldRelease(s RevisionState) bool {
	for _, other := range c.others {
		passedEarlier := other.Passed && (!s.Passed || other.passedAt.Before(s.passedAt))
		if other.Revision == "" || (other.Revision != s.Revision && passedEarlier) {
			return true
		}
	}
	return false
}

// timeToPass returns how long the child has to run for a pass. It has to outlast a late failure, or each
// try would make the nodes ready again, and let the rollout remove another old node.
func (c *candidate) timeToPass() time.Duration {
	lasted := c.own.lasted
	for _, s := range c.others {
		if s.Revision == c.own.Revision {
			lasted = max(lasted, s.lasted)
		}
	}
	return max(TrialTime, hooks.RecoveryTime(lasted))
}

// noteOutage records that the cluster has not answered. The delay begins again, as the other nodes may
// be the last to reconnect.
func (c *candidate) noteOutage(now time.Time) {
	if now.Before(c.fallbackAt) {
		c.fallbackAt = now.Add(fallbackDelay)
	}
}

// notePass records that the revision has proved itself, here or on another node.
func (c *candidate) notePass(at time.Time) {
	c.own = RevisionState{Node: c.own.Node, Revision: c.own.Revision, idSum: c.own.idSum, Passed: true, passedAt: at.Truncate(time.Second)}
}

// noteFailure records that the child has failed on this node after it has run for some time. During
// a pause the child runs only because no other revision would, and its failures are no tries.
func (c *candidate) noteFailure(now time.Time, lasted time.Duration) {
	if !c.isOnTrial(c.own) || c.own.isBackingOff(now) {
		return
	}
	if c.own.Passed {
		c.own.Passed, c.own.passedAt, c.own.lasted = false, time.Time{}, lasted
	}
	if !c.own.HasFailed() {
		c.retryUntil = now.Add(retryTime)
	}

	c.own.FailedAt, c.own.RetryAt = now.Truncate(time.Second), time.Time{}
	if n := c.own.Failures; n < len(retryPauses) && now.Add(retryPauses[n]).Before(c.retryUntil) {
		c.own.RetryAt = now.Add(retryPauses[n])
	}
	c.own.Failures++
}

// whyStandAside returns why this node must neither hold the id nor wait for it, or nil. It stands
// aside only in favour of another revision: a doubtful child is better than none.
func (c *candidate) whyStandAside(now time.Time) error {
	switch {
	case c.own.Passed || (!c.isOtherRevisionAvailable() && !now.Before(c.fallbackAt)):
		return nil
	case c.own.isBackingOff(now):
		return fmt.Errorf("revision %s has failed here", c.own.Revision)
	case c.trialNode != "" && c.trialNode != c.own.Node:
		return fmt.Errorf("revision %s has to pass on %s first", c.own.Revision, nodename.Host(c.trialNode))
	}
	return nil
}

// isOtherRevisionAvailable reports whether the id has a holder, and a node of another revision, or without one,
// would run the child.
func (c *candidate) isOtherRevisionAvailable() bool {
	if c.holder == "" {
		return false
	}
	for _, s := range c.others {
		if s.Passed && s.Revision != c.own.Revision {
			return true
		}
	}
	return c.hasOtherRevision(c.holder) || c.hasOtherRevision(c.next)
}

func (c *candidate) hasOtherRevision(node string) bool {
	return node != "" && node != c.own.Node && c.others[node].Revision != c.own.Revision
}

// wantsID reports whether this node should ask the holder for the id. It never interrupts a try, or
// two new revisions would take the id from each other for ever.
func (c *candidate) wantsID(now time.Time) bool {
	isDue := !c.own.Passed && !c.own.isBackingOff(now) && c.trialNode == c.own.Node
	if !isDue || !c.hasOtherRevision(c.holder) {
		return false
	}
	holder := c.others[c.holder]
	return holder.Revision == "" || holder.Passed || holder.isBackingOff(now)
}
