package coordinator

import (
	"cmp"
	"time"

	"highlander"
)

// The coordinator notes each lease and its end in the id's record. A holder notes the end of its
// own lease, too, in case the coordinator dies before it has passed that on.

// releaseRecord returns the record of a lease that its holder has just released.
func (n *Node) releaseRecord(node string, c Claim) Record {
	end := End{Node: node, Won: c.Won, Time: n.Clock(), Reason: cmp.Or(c.Condition.Reason, highlander.ReasonStopped)}
	return Record{ID: c.ID, Ends: []End{end}}
}

// noteRelease records that the holder c has released its lease in the given condition.
func (n *Node) noteRelease(c *claim, condition highlander.Condition) {
	c.Condition = condition
	n.noteLease(c)
	end := highlander.LeaseEnd{Time: time.Unix(0, n.Clock()), Reason: condition.Reason}
	c.peer.failedMoves.NoteEnd(c.Placement, end, func() []highlander.LeaseEnd { return n.historyOf(c.ID) }, n.clock.now)
	n.table.merge(n.releaseRecord(c.peer.Name, c.Claim), 0)
}

// noteConflict records that c has lost its lease to the holder kept.
func (n *Node) noteConflict(c, kept *claim) {
	end := End{Node: c.peer.Name, Won: c.Won, Time: n.Clock(), Reason: highlander.ReasonDied}
	if c.peer.group != "" && kept.peer.group != "" { // else one of them was frozen, and did not run meanwhile
		end.OverlapSince = max(c.Won, kept.Won)
	}
	n.table.merge(Record{ID: c.ID, Ends: []End{end}}, 0)
}

// noteLease makes c the last lease in the record of its id.
func (n *Node) noteLease(c *claim) {
	r := n.table.get(c.ID)
	last := LastLease{Node: c.peer.Name, Won: c.Won, Condition: c.Condition, Stamp: r.Last.Stamp, StopWithin: c.StopWithin}
	last.Condition.Failure = cmp.Or(c.Condition.Failure, r.Last.Condition.Failure)
	for _, end := range r.Ends {
		if end.Guessed && end.isOf(last.Node, last.Won) {
			last.Survived = end.Time
		}
	}
	if last != r.Last {
		last.Stamp = max(n.Clock(), r.changedAt()+1)
		n.table.merge(Record{ID: c.ID, Last: last}, 0)
	}
}

// guessEnd returns the end of a lease that is no longer on the list, though no release was seen.
func (n *Node) guessEnd(last LastLease) End {
	end := End{Node: last.Node, Won: last.Won, Time: max(n.Clock(), last.Stamp), Reason: highlander.ReasonDied, Guessed: true}
	p := n.members.find(last.Node)
	if p == nil {
		end.Time = n.lastKnownAlive(last)
	} else if p.presence == gone {
		end.Time = max(n.clock.offset+int64(cmp.Or(p.contact.lastMessageAt, p.since)), last.Stamp)
	}
	if p != nil && (p.presence != gone || p.left) || last.Condition.Reason == highlander.ReasonFinished {
		end.Reason = cmp.Or(last.Condition.Reason, highlander.ReasonStopped)
	}
	return end
}

func (n *Node) vacancyFor(next *claim) vacancy {
	r := n.table.get(next.ID)
	v := vacancy{record: r, since: longAgo, stopWithin: max(r.Last.StopWithin, next.StopWithin)} // the record may lack the last lease
	if len(r.Ends) > 0 && (!r.Ends[0].Guessed || n.HasEnded(r.Ends[0].Node)) {
		v.since = n.clock.toLocal(r.Ends[0].Time)
	}
	return v
}

// closeRecords updates the next records that this coordinator has not looked at yet. They may
// be of ids that nobody claims any more.
func (n *Node) closeRecords() {
	if n.isOnlyRestored() {
		return
	}
	_, changes := n.table.split(n.updatedUpTo)
	for _, c := range changes[:min(len(changes), PageSize)] {
		if c.isCurrent() {
			n.updateRecord(c.row.ID)
		}
		n.updatedUpTo = c.seq
	}
}

func (n *Node) statusOf(id string) (status highlander.IDStatus, listed bool) {
	r, holder := n.table.get(id), n.holderOf(id)
	status = highlander.IDStatus{ID: id, State: highlander.IDVacant, Failures: r.Last.Condition.Failures, Checkpoint: n.shownCheckpoint(r).Data}
	status.History = n.historyOf(id)
	if failure := r.Last.Condition.Failure; failure != nil && !failure.Time.IsZero() {
		status.Failure = failure
	}
	if holder == nil {
		if len(r.Ends) > 0 && r.Ends[0].Reason == highlander.ReasonFinished {
			status.State = highlander.IDFinished
		}
		return status, len(r.Ends) > 0
	}

	status.State = highlander.IDRunning
	if holder.isFinished() {
		status.State = highlander.IDFinished
	}
	status.Holder = highlander.Holder{ID: id, Node: holder.peer.Name, Meta: holder.Meta, Token: holder.Token, Since: time.Unix(0, holder.Won)}
	status.Priority = holder.Placement.Priority
	if next := n.next(n.ids[id], "", nil); next != nil {
		status.Holder.Next = next.peer.Name
		status.NextPriority = next.Placement.Priority
	}
	return status, true
}

// historyOf returns the ends of the last leases of an id, the newest first.
func (n *Node) historyOf(id string) (history []highlander.LeaseEnd) {
	holder := n.holderOf(id)
	for _, end := range n.table.get(id).Ends {
		// The other side of a netsplit may have taken the holder for dead.
		if holder == nil || !end.isOf(holder.peer.Name, holder.Won) {
			history = append(history, end.public())
		}
	}
	return history
}
