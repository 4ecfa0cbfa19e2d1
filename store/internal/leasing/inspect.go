package leasing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/lease"
)

// maxProbeTime limits how long a node watches a session that looks dead before it says so.
const maxProbeTime = 3500 * time.Millisecond

// firstLeaseTime is longer than it takes to acquire an id whose record has just been created.
const firstLeaseTime = time.Second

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

// Inspection is a copy of what a node knows. With many ids it takes long to make a report of it,
// which must not hold up the goroutine that renews the leases.
type Inspection struct {
	members []highlander.Member
	ids     []inspectedID
}

// inspectedID is an IDStatus whose history and checkpoint are not parsed yet.
type inspectedID struct {
	status     highlander.IDStatus // its History has only an end that is not stored
	since      time.Time
	history    history
	failure    failure
	checkpoint checkpointValue
}

// Inspect returns the members, and the ids that highlander.Inspector lists.
func (n *Node) Inspect() Inspection {
	inspection := Inspection{members: n.members(n.isAlive), ids: make([]inspectedID, 0, len(n.ids))}
	for _, id := range n.ids {
		if n.isListed(id) {
			inspection.ids = append(inspection.ids, n.inspectID(id))
		}
	}
	return inspection
}

func (n *Node) isListed(id *idState) bool {
	switch {
	case id.revision == "" || id.name == "":
		return false
	case id.Forgotten:
		return n.isAlive(id.holder)
	case id.holder != nil || id.Token != firstToken || id.History != "":
		return true
	}

	// It is wanted, and was never held. That lasts, if the server has lost its data and leases are paused.
	return n.timeOfDay().Sub(id.Since) > firstLeaseTime
}

func (n *Node) inspectID(id *idState) inspectedID {
	inspected := inspectedID{
		status:  highlander.IDStatus{ID: id.name, State: highlander.IDVacant, Failures: id.Failures},
		since:   id.Since,
		history: id.History,
		failure: id.Failure,
	}
	if c := id.checkpoints[lease.MainSlot]; c != nil {
		inspected.checkpoint = c.newest
	}
	if n.isAlive(id.holder) {
		n.describeHolder(id, &inspected.status)
	} else if id.holder != nil {
		inspected.status.History = []highlander.LeaseEnd{n.unreleasedEnd(id)}
	}
	return inspected
}

// Report may be called in any goroutine.
func (i Inspection) Report() highlander.Report {
	report := highlander.Report{Members: i.members}
	for _, id := range i.ids {
		report.IDs = append(report.IDs, id.parse())
	}
	slices.SortFunc(report.IDs, func(a, b highlander.IDStatus) int { return cmp.Compare(a.ID, b.ID) })
	return report
}

func (id inspectedID) parse() highlander.IDStatus {
	status := id.status
	status.Checkpoint = id.checkpoint.bytes()
	status.Failure = id.failure.parse()
	status.History = append(status.History, id.history.ends()...)
	status.History = status.History[:min(len(status.History), highlander.MaxHistory)]
	if status.State != highlander.IDVacant {
		return status
	}

	if len(status.History) == 0 { // a node of the first release has released it
		status.History = []highlander.LeaseEnd{{Time: id.since, Reason: highlander.ReasonStopped}}
	}
	if status.History[0].Reason == highlander.ReasonFinished {
		status.State = highlander.IDFinished
	}
	return status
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
	if !n.isListed(id) && !previous.isAttempt() {
		return Request{}, fmt.Errorf("forget %q: %w", name, highlander.ErrUnknownID)
	}

	value := id.idValue
	value.Forgotten = true
	value.History = ""
	value.Failures = 0
	value.Failure = ""
	return id.request(value)
}
