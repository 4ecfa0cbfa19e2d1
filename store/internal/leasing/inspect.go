package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// firstLeaseTime is longer than it takes to acquire an id whose record has just been created.
const firstLeaseTime = time.Second

// Inspection is a copy of what a node knows. With many ids it takes long to make a report of it,
// which must not hold up the goroutine that renews the leases.
type Inspection struct {
	members, missing []highlander.Member
	ids              []inspectedID
	pause            highlander.Pause
}

// inspectedID is an IDStatus whose history and checkpoint are not parsed yet.
type inspectedID struct {
	status     highlander.IDStatus // its History has only an end that is not stored
	since      time.Time
	neverHeld  bool
	history    history
	failure    failure
	checkpoint checkpointValue
}

// LastWrite is what the last write of the driver says about the server.
type LastWrite struct {
	Refusal string // its error; empty if it has succeeded
	Denied  bool   // this client may not write, so the error says nothing about the nodes
}

func inspect(ids idTable, l liveness, last LastWrite) Inspection {
	inspection := Inspection{ids: make([]inspectedID, 0, len(ids)), pause: l.reportedPause()}
	inspection.members, inspection.missing = l.reportedMembers()
	isRefused := false
	switch {
	case last.Refusal == "" || !l.areAllSilent():
	case last.Denied:
		inspection.pause = highlander.Pause{Cause: "no node renews: all have died, or the server refuses their writes"}
	default:
		inspection.pause, isRefused = highlander.Pause{Cause: "the server refuses writes: " + last.Refusal}, true
	}
	for _, id := range ids {
		if id.isListed(l) && !hooks.IsHidden(id.name) {
			inspection.ids = append(inspection.ids, id.inspect(l, isRefused))
		}
	}
	return inspection
}

func (id *idState) isListed(l liveness) bool {
	switch {
	case id.revision == "" || id.name == "":
		return false
	case id.Forgotten:
		return l.isAlive(id.holder)
	case !id.wasNeverHeld():
		return true
	}

	// The id was never held. Normally its first lease is about to begin, but after the server has lost
	// its data, the id may wait through a long pause.
	return l.timeOfDay().Sub(id.Since) > firstLeaseTime
}

// wasNeverHeld reports whether the record is still as the rule Missing has created it.
func (id *idState) wasNeverHeld() bool {
	return id.holder == nil && id.Token == firstToken && id.History == ""
}

func (id *idState) inspect(l liveness, isRefused bool) inspectedID {
	inspected := inspectedID{
		status:    highlander.IDStatus{ID: id.name, State: highlander.IDVacant, Failures: id.Failures},
		since:     id.Since,
		neverHeld: id.wasNeverHeld(),
		history:   id.History,
		failure:   id.Failure,
	}
	if c := id.checkpoints[hooks.MainSlot]; c != nil {
		inspected.checkpoint = c.newest
	}
	switch {
	case id.holder == nil:
	case id.isIdle():
		if id.Idle.End.Node != "" {
			inspected.status.History = []highlander.LeaseEnd{id.Idle.End}
		}
	case l.isAlive(id.holder):
		id.describeHolder(l, &inspected.status)
	default:
		end := id.inferredEnd(l)
		if isRefused && end.Reason == highlander.ReasonDied { // the server is why it has stopped renewing
			end.Reason = highlander.ReasonDisconnected
		}
		inspected.status.History = []highlander.LeaseEnd{end}
	}
	return inspected
}

// Report may be called in any goroutine.
func (i Inspection) Report() highlander.Report {
	report := highlander.Report{Members: i.members, Missing: i.missing, Pause: i.pause}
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
	if status.State != highlander.IDVacant || id.neverHeld {
		return status
	}

	// A node of release 0.1 has released the id, or a node has released it before its first lease began.
	if len(status.History) == 0 {
		status.History = []highlander.LeaseEnd{{Time: id.since, Reason: highlander.ReasonStopped}}
	}
	if status.History[0].Reason == highlander.ReasonFinished {
		status.State = highlander.IDFinished
	}
	return status
}

func (id *idState) describeHolder(l liveness, status *highlander.IDStatus) {
	status.State = highlander.IDRunning
	if id.Finished {
		status.State = highlander.IDFinished
	}
	status.Holder, _ = id.reportedHolder()
	status.Priority = id.HolderRank.Priority
	if l.isAlive(id.heir) {
		status.NextPriority = id.HeirRank.Priority
	} else {
		status.Holder.Next = ""
	}
}

func (id *idState) reportedHolder() (highlander.Holder, bool) {
	if isGone(id.holder) || id.holder.revision == "" {
		return highlander.Holder{}, false
	}
	holder := highlander.Holder{ID: id.name, Node: id.holder.Node, Meta: id.Meta, Token: id.Token, Since: id.Since}
	if !isGone(id.heir) {
		holder.Next = id.heir.Node
	}
	return holder, true
}
