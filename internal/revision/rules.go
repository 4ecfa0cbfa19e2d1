package revision

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/nodename"
)

// stepInDelay is how long no other revision has to be at work before a node that stood aside steps in.
// It outlasts the reconnection of the others after an outage, and their first back-offs.
const stepInDelay = 30 * time.Second

// candidate is a node with a revision, and what it knows of the other nodes of its id. It does no I/O
// and reads no clock.
//
// Invariant: once own.Passed is set, nothing changes own, and the node is an ordinary standby.
type candidate struct {
	id  string
	own Standing

	// As of the last report.
	holder, next string              // nodes; empty for none
	others       map[string]Standing // by node; it lacks those without a revision, and silent ones
	first        string              // the oldest node of this revision, which alone tries it

	stepInAt time.Time // before that, another revision counts as being at work
}

// WhyAside returns why a member of a report does not wait for an id because of its revision, or nil.
func WhyAside(report highlander.Report, id string, m highlander.Member, now time.Time) error {
	own, found := StandingOf(m)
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

	c.others = map[string]Standing{}
	var peers []highlander.Member // of this revision, including this node
	for _, m := range report.Members {
		s, found := StandingOf(m)
		if m.Node == c.own.Node { // a coordinator of an earlier release shows no hints
			s, found = c.own, true
		}
		if !found || !s.IsOf(c.id) || !m.SilentSince.IsZero() {
			continue
		}

		if m.Node != c.own.Node {
			c.others[m.Node] = s
		}
		if s.Revision == c.own.Revision {
			peers = append(peers, m)
			if s.Passed {
				c.notePass()
			}
		}
	}

	c.first = ""
	if len(peers) > 0 { // of equals, MinFunc returns the first, and members are sorted by name
		c.first = slices.MinFunc(peers, func(a, b highlander.Member) int { return a.Since.Compare(b.Since) }).Node
	}

	switch {
	case c.isRivalAtWork():
		c.stepInAt = now.Add(stepInDelay)
	case c.holder == c.own.Node: // there is nobody to give the id back to
		c.stepInAt = time.Time{}
	}
}

// noteOutage records that the cluster has not answered. The delay begins again, as the other nodes may
// be the last to reconnect.
func (c *candidate) noteOutage(now time.Time) {
	if now.Before(c.stepInAt) {
		c.stepInAt = now.Add(stepInDelay)
	}
}

// notePass records that the revision has proved itself, here or on another node.
func (c *candidate) notePass() {
	c.own.Passed = true
	c.own.Failures, c.own.FailedAt, c.own.Died = 0, time.Time{}, false
}

// noteFailure records that the child has failed on this node. During a pause the child runs only
// because no other revision would, and its failures do not lengthen the pause.
func (c *candidate) noteFailure(at time.Time) {
	if !c.own.Passed && !c.own.isPausing(at) {
		c.own.Failures++
		c.own.FailedAt, c.own.Died = at, false
	}
}

// whyStandAside returns why this node must neither hold the id nor wait for it, or nil. It stands
// aside only in favour of another revision: a doubtful child is better than none.
func (c *candidate) whyStandAside(now time.Time) error {
	switch {
	case c.own.Passed || (!c.isRivalAtWork() && !now.Before(c.stepInAt)):
		return nil
	case c.own.isPausing(now):
		return fmt.Errorf("revision %s has failed here; the next try is at %s", c.own.Revision, c.own.RetryAt().UTC().Format(time.RFC3339))
	case c.first != "" && c.first != c.own.Node:
		return fmt.Errorf("revision %s has to pass on %s first", c.own.Revision, nodename.Host(c.first))
	}
	return nil
}

// isRivalAtWork reports whether the id has a holder, and a node of another revision, or without one,
// would run the child.
func (c *candidate) isRivalAtWork() bool {
	if c.holder == "" {
		return false
	}
	for _, s := range c.others {
		if s.Passed {
			return true
		}
	}
	return c.isRival(c.holder) || c.isRival(c.next)
}

func (c *candidate) isRival(node string) bool {
	return node != "" && node != c.own.Node && c.others[node].Revision != c.own.Revision
}

// wantsID reports whether this node should ask the holder for the id. It never interrupts a try, or
// two new revisions would take the id from each other for ever.
func (c *candidate) wantsID(now time.Time) bool {
	isDue := !c.own.Passed && !c.own.isPausing(now) && c.first == c.own.Node
	if !isDue || !c.isRival(c.holder) {
		return false
	}
	holder, hasRevision := c.others[c.holder]
	return !hasRevision || holder.Passed || holder.isPausing(now)
}
