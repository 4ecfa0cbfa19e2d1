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
	// fallbackDelay is how long a node whose revision has not passed keeps leaving the id to others, once no
	// other revision is available. After that time it runs the child anyway. The delay is longer than the other
	// nodes need to reconnect after an outage and to finish their first backoffs.
	fallbackDelay = 30 * time.Second

	// retryTime is for how long after its first failure a revision may be tried again. It is limited because
	// each try stops and restarts the old version, which must not happen after the operator has stopped
	// watching the rollout.
	retryTime = time.Minute
)

// retryPauses are the pauses before a revision that has failed gets to run the child for the second, third and
// fourth time.
var retryPauses = [...]time.Duration{5 * time.Second, 15 * time.Second, 30 * time.Second}

// nodeState is the state of the revision on one node.
type nodeState struct {
	hooks.Revision
	node string
}

func stateOf(m highlander.Member) nodeState {
	return nodeState{hooks.ParseHint(m.Hint).Revision, m.Node}
}

// isBackingOff reports whether the revision has failed on this node, and may not run the child again yet, or
// has used up its retries.
func (s nodeState) isBackingOff(now time.Time) bool {
	return s.HasFailed() && (s.RetryAt.IsZero() || now.Before(s.RetryAt))
}

// candidate holds the state from which one node decides whether to try its revision: its own state, and what it
// knows of the other nodes that serve the same id. It does no I/O and reads no clock.
type candidate struct {
	id  string
	own nodeState

	// These fields are derived from the latest cluster report.
	holder, next string               // the id's holder and next holder; empty if there is none
	others       map[string]nodeState // the id's other responding nodes; zero for a holder or next holder without a revision
	revisions    map[string]string    // the revision of each node of the id, also of a silent one, which may still hold it
	trialNode    string               // the one node of this revision that is to test it next

	fallbackAt time.Time // until then, this node assumes that another revision can run the child
	retryUntil time.Time
}

// WhyAside returns the reason why the member m leaves an id to other nodes because of the state of its
// revision. It returns nil if m may hold the id, or has no revision for it.
func WhyAside(report highlander.Report, id string, m highlander.Member, now time.Time) error {
	own := stateOf(m)
	if own.Name == "" || !own.IsOf(id) {
		return nil
	}
	c := candidate{id: id, own: own}
	c.noteReport(report, now)
	return c.whyStandAside(now)
}

// noteReport updates the candidate from a cluster report.
func (c *candidate) noteReport(report highlander.Report, now time.Time) {
	var id highlander.IDStatus
	if i := slices.IndexFunc(report.IDs, func(s highlander.IDStatus) bool { return s.ID == c.id }); i >= 0 {
		id = report.IDs[i]
	}
	c.holder, c.next = id.Holder.Node, id.Holder.Next

	c.others, c.revisions = map[string]nodeState{}, map[string]string{}
	var peers []nodeState // the nodes with this revision, including this node; the oldest first
	byAge := func(a, b highlander.Member) int { return a.Since.Compare(b.Since) }
	for _, m := range slices.SortedStableFunc(slices.Values(report.Members), byAge) {
		s := stateOf(m)
		if s.IsOf(c.id) {
			c.revisions[m.Node] = s.Name
		}
		switch {
		case m.Node == c.own.node: // use the local state, because the report may lack this node's hint
			peers = append(peers, c.own)
		case !m.SilentSince.IsZero():
		case s.IsOf(c.id):
			c.others[m.Node] = s
			if s.Name == c.own.Name {
				peers = append(peers, s)
			}
		case m.Node == c.holder || m.Node == c.next:
			c.others[m.Node] = nodeState{}
		}
	}
	c.adoptPeerResults(append(peers, c.own)) // the report may not list this node yet

	switch {
	case c.isOtherRevisionAvailable():
		c.fallbackAt = now.Add(fallbackDelay)
	case c.holder == c.own.node: // this node holds the id, and no other revision could take it back
		c.fallbackAt = time.Time{}
	}
}

// adoptPeerResults updates whether this node's revision has passed, from the states of all nodes with that
// revision. A pass counts if it is later than the latest failure, or if the old version has no nodes left. It
// also selects the node for the next try: the node that failed last, or else the oldest node.
func (c *candidate) adoptPeerResults(peers []nodeState) {
	lastFailed := slices.MaxFunc(peers, func(a, b nodeState) int { return a.FailedAt.Compare(b.FailedAt) })
	c.trialNode = lastFailed.node

	c.own.PassedAt = time.Time{}
	for _, s := range peers {
		if s.PassedAt.After(lastFailed.FailedAt) || !c.isOnTrial(s) {
			c.notePass(s.PassedAt)
		}
	}
}

// isOnTrial reports whether the revision of s is still on trial: it has not passed, or a node of the version
// that it replaces is still running.
func (c *candidate) isOnTrial(s nodeState) bool { return !s.HasPassed() || c.hasOldRelease(s) }

// hasOldRelease reports whether another node runs an older version than s: that node has no revision, or has a
// different revision that passed earlier.
func (c *candidate) hasOldRelease(s nodeState) bool {
	for _, other := range c.others {
		passedEarlier := other.HasPassed() && (!s.HasPassed() || other.PassedAt.Before(s.PassedAt))
		if other.Name == "" || (other.Name != s.Name && passedEarlier) {
			return true
		}
	}
	return false
}

// timeToPass returns how long the child must run for the revision to pass. If the revision has failed after an
// earlier pass, the time is extended beyond the point of that failure. Otherwise each try would pass again,
// make the nodes ready, and let the rollout remove another old node.
func (c *candidate) timeToPass() time.Duration {
	lasted := c.own.Lasted
	for _, s := range c.others {
		if s.Name == c.own.Name {
			lasted = max(lasted, s.Lasted)
		}
	}
	return max(TrialTime, hooks.RecoveryTime(lasted))
}

// noteOutage records that the cluster did not answer. It restarts a running fallbackDelay, because the nodes of
// other revisions may reconnect later than this node.
func (c *candidate) noteOutage(now time.Time) {
	if now.Before(c.fallbackAt) {
		c.fallbackAt = now.Add(fallbackDelay)
	}
}

// notePass records that the revision has passed its trial, on this node or another, and clears the failures.
func (c *candidate) notePass(at time.Time) {
	c.own.Revision = hooks.Revision{Name: c.own.Name, IDSum: c.own.IDSum, PassedAt: at.Truncate(time.Second)}
}

// noteFailure records that the child failed on this node after running for lasted. It revokes a pass and
// schedules the next try. A failure after the end of the trial is ignored. So is a failure during the backoff,
// because the child then ran only as a fallback, with no other revision available, and not as a try.
func (c *candidate) noteFailure(now time.Time, lasted time.Duration) {
	if !c.isOnTrial(c.own) || c.own.isBackingOff(now) {
		return
	}
	if c.own.HasPassed() {
		c.own.PassedAt, c.own.Lasted = time.Time{}, lasted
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

// whyStandAside returns the reason why this node must neither hold the id nor wait for it, or nil. A node
// leaves the id to others only while another revision can run the child, and for fallbackDelay afterwards,
// because running an unproven revision is better than running nothing.
func (c *candidate) whyStandAside(now time.Time) error {
	switch {
	case c.own.HasPassed() || (!c.isOtherRevisionAvailable() && !now.Before(c.fallbackAt)):
		return nil
	case c.own.isBackingOff(now):
		return fmt.Errorf("revision %s has failed here", c.own.Name)
	case c.trialNode != "" && c.trialNode != c.own.node:
		return fmt.Errorf("revision %s has to pass on %s first", c.own.Name, nodename.Host(c.trialNode))
	}
	return nil
}

// isOtherRevisionAvailable reports whether the id has a holder, and some node with a different revision, or
// with none, could run the child: it is the holder or the next holder, or its revision has passed.
func (c *candidate) isOtherRevisionAvailable() bool {
	if c.holder == "" {
		return false
	}
	for _, s := range c.others {
		if s.HasPassed() && s.Name != c.own.Name {
			return true
		}
	}
	return c.hasOtherRevision(c.holder) || c.hasOtherRevision(c.next)
}

func (c *candidate) hasOtherRevision(node string) bool {
	return node != "" && node != c.own.node && c.revisions[node] != c.own.Name
}

// wantsID reports whether this node should ask the holder for the id in order to try its revision. It never
// interrupts the try of another revision, because two new revisions would then take the id from each other
// forever.
func (c *candidate) wantsID(now time.Time) bool {
	isDue := !c.own.HasPassed() && !c.own.isBackingOff(now) && c.trialNode == c.own.node
	if !isDue || !c.hasOtherRevision(c.holder) {
		return false
	}
	holder := c.others[c.holder]
	return holder.Name == "" || holder.HasPassed() || holder.isBackingOff(now)
}
