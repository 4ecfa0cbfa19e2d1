package leasing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"highlander"
)

// maxProbeTime limits how long a node watches a session that looks dead before it says so.
const maxProbeTime = 3500 * time.Millisecond

// When all nodes have died, nobody expires their sessions. A report must not show them as
// holders, so it also judges by the time of their last renewal. That compares two clocks, so it
// is never used for a lease, and a node first watches the session for as long as a renewal takes.

// looksDead reports whether a session that has not ended is overdue.
func (n *Node) looksDead(s *session) bool {
	if s.revision == "" || s == n.self {
		return s.revision == ""
	}
	timeout := n.timeout(s)
	if n.now.Sub(s.changedAt) > timeout {
		return true
	}
	return !s.seenRenewed && s.unreadable == nil && n.timeOfDay().Sub(s.lastRenewal()) > timeout
}

func (n *Node) isAlive(s *session) bool { return !isGone(s) && !n.looksDead(s) }

// CanInspectIn returns how long this node has to go on watching before Inspect can tell a dead
// session from one whose clock is behind.
func (n *Node) CanInspectIn() time.Duration {
	var wait time.Duration
	for _, s := range n.sessions {
		if s.revision != "" && !s.Ended && n.looksDead(s) {
			probe := min(n.timeout(s)/3+n.watchDelay, maxProbeTime)
			wait = max(wait, s.changedAt.Add(probe).Sub(n.now))
		}
	}
	return wait
}

// Inspect implements highlander.Inspector.
func (n *Node) Inspect() highlander.Report {
	report := highlander.Report{Members: n.members(n.isAlive)}
	for _, id := range n.ids {
		if status, listed := n.statusOf(id); listed {
			report.IDs = append(report.IDs, status)
		}
	}
	slices.SortFunc(report.IDs, func(a, b highlander.IDStatus) int { return cmp.Compare(a.ID, b.ID) })
	return report
}

func (n *Node) statusOf(id *idState) (status highlander.IDStatus, listed bool) {
	held := n.isAlive(id.holder)
	if id.revision == "" || id.name == "" || !held && id.Forgotten {
		return status, false
	}

	status = highlander.IDStatus{ID: id.name, State: highlander.IDVacant, Failures: id.Failures, History: id.History.ends()}
	if id.checkpoint != nil {
		status.Checkpoint = id.checkpoint.bytes()
	}
	if held {
		n.describeHolder(id, &status)
		return status, true
	}

	switch {
	case id.holder != nil:
		status.History = prependEnd(status.History, unreleasedEnd(id))
	case len(status.History) > 0:
	case id.Token == firstToken: // it is wanted, and was never held
		return status, false
	default: // a node of the first release has released it
		status.History = []highlander.LeaseEnd{{Time: id.Since, Reason: highlander.ReasonStopped}}
	}
	if status.History[0].Reason == highlander.ReasonFinished {
		status.State = highlander.IDFinished
	}
	return status, true
}

func (n *Node) describeHolder(id *idState, status *highlander.IDStatus) {
	status.State = highlander.IDRunning
	if id.Finished {
		status.State = highlander.IDFinished
	}
	status.Holder, _ = n.holderOf(id)
	status.Priority = id.HolderRank.Priority
	if n.isAlive(id.heir) {
		status.NextPriority = id.HeirRank.Priority
	} else {
		status.Holder.Next = ""
	}
}

// RequestForget returns the request that retires an id. Its record stays, for the token.
func (n *Node) RequestForget(name string, previous Request) (Request, error) {
	id := n.ids[idKey(name)]
	if id == nil {
		return Request{}, fmt.Errorf("forget %q: %w", name, highlander.ErrUnknownID)
	}
	if n.isAlive(id.holder) {
		return Request{}, fmt.Errorf("forget %q: %w by %s", name, highlander.ErrHeld, id.holder.Node)
	}
	if _, listed := n.statusOf(id); !listed && !previous.isAttempt() {
		return Request{}, fmt.Errorf("forget %q: %w", name, highlander.ErrUnknownID)
	}

	value := id.idValue
	value.Forgotten = true
	value.History = ""
	value.Failures = 0
	return id.request(value)
}
