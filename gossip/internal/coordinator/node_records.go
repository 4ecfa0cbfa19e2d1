package coordinator

import (
	"fmt"

	"highlander"
)

// updateRecord makes the record of an id agree with the list, which must be complete.
func (n *Node) updateRecord(id string) {
	n.history.reconcile(id, n.list.holderOf(id), &n.members, n.clock)
}

// updateRecords makes the next page of records agree with the list, which must be complete.
func (n *Node) updateRecords() {
	// A node that knows nothing but its folder may still be looking for its cluster, in which the
	// leases in the folder continue.
	isOnlyRestored := n.folder != nil && n.claims.last == 0 && !n.members.hasFollowers()
	if !isOnlyRestored {
		n.history.reconcilePage(&n.list, &n.members, n.clock)
	}
}

// Forget retires an id that has no holder. Call it only when Holders is ok.
func (n *Node) Forget(id string) error {
	if holder := n.list.holderOf(id); holder != nil {
		return fmt.Errorf("%w by %s", highlander.ErrHeld, holder.peer.Name)
	}
	n.updateRecord(id)
	if err := n.history.forget(id, n.clock); err != nil {
		return err
	}
	n.sendRecords()
	return nil
}

// sendRecords sends the next records on all streams.
func (n *Node) sendRecords() {
	if !n.members.isCoordinator() {
		if n.upstream.takesRecords() {
			n.sendFeed(n.upstream.stream, &n.upstream.feed, max(sendBudget/len(n.members.peers), minSendBudget))
		}
		return
	}

	followers := n.members.replicas()
	for _, p := range followers {
		n.sendFeed(p.follower.stream, &p.follower.feed, max(sendBudget/len(followers), minSendBudget))
	}
}

func (n *Node) sendFeed(s Stream, f *feed, budget int) {
	if records := f.next(n.table, s, budget); len(records) > 0 {
		n.send(s, Message{Records: records})
	}
}

// uploadCheckpoints sends all checkpoints that this node has to a new coordinator, or to a new node.
func (n *Node) uploadCheckpoints(s Stream) {
	for records := range n.table.checkpointBatches {
		n.send(s, Message{Records: records})
	}
	n.send(s, Message{Uploaded: true, Awaited: n.resumption.pending(n.clock.now), StoppedLastAt: n.members.self.follower.stoppedLastAt})
}

// receiveRecords merges records that have arrived on a stream.
func (n *Node) receiveRecords(s Stream, records []Record) {
	for _, r := range records {
		n.table.merge(r, s)
		id, _ := parseRecordID(r.ID)
		n.list.noteSavedToken(id, r.Checkpoint.Token)
	}
}

// reloadOutdated is called before the records of a follower are merged. A folder that returns after
// the wait may have a newer checkpoint than a holder has loaded. That holder is asked to release its
// lease, so that the next one loads the newer checkpoint before any save replaces it.
func (n *Node) reloadOutdated(from *peer, m Message) {
	if !n.resumption.isLate(from, m) {
		return
	}
	for _, r := range m.Records {
		id, _ := parseRecordID(r.ID)
		holder, isNewer := n.list.holderOf(id), r.Checkpoint.compare(n.table.get(r.ID).Checkpoint) > 0
		if holder != nil && isNewer && r.Checkpoint.Token < holder.Token { // a higher token is from a netsplit
			n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true})
		}
	}
}

// Leave returns the last messages of a node that ends: the records that the next coordinator
// lacks. Do not use the node afterwards.
func (n *Node) Leave() []Send {
	if !n.members.isCoordinator() && n.upstream.takesRecords() {
		n.sendFeed(n.upstream.stream, &n.upstream.feed, leaveBudget)
	}
	if followers := n.members.replicas(); n.members.isCoordinator() && len(followers) > 0 {
		n.sendFeed(followers[0].follower.stream, &followers[0].follower.feed, leaveBudget)
	}
	return n.outbox.sends
}

// Restore gives a new node the content of its folder, and makes it keep the folder up to date. If the
// folder is optional, a save succeeds even if it cannot be written there.
func (n *Node) Restore(state NodeState, records []Record, optional bool) {
	for _, r := range records {
		n.table.merge(r, 0)
	}
	n.folder = newFolder(n.table, state, optional)

	stoppedAt := state.stoppedAt(records)
	n.clock.catchUp(stoppedAt + 1) // tokens must not fall if the clock of the host was set back
	n.history.noteRestored(stoppedAt)
	for _, ref := range state.Others {
		ref.ListedAt = stoppedAt
		n.resumption.await(ref, n.clock.now)
	}
	if len(state.Others) == 0 {
		n.members.self.follower.noteStoppedLast(state.Clock)
	}
}

// awaitWrite continues a save when its record is on the disk, or at once on a node without a folder.
func (n *Node) awaitWrite(id string, save waitingSave) {
	if n.folder == nil || !n.folder.await(id, save, n.clock.now) {
		n.continueSave(save, nil)
	}
}

// continueSave takes the next step of a save after this node has written it, failed, or timed out.
// Only the holder reports a failure: it writes the save, too, so the other copies count regardless.
func (n *Node) continueSave(save waitingSave, err error) {
	switch save := save.(type) {
	case followerCopy:
		if save.stream == n.upstream.stream {
			n.send(save.stream, Message{Confirm: save.confirm})
		}
	case coordinatorCopy:
		n.noteStored(save.number, n.members.self)
	case holderCopy:
		// Meanwhile the lease may have ended, or have repeated the save with a new token.
		if n.claims.get(save.claim).Token == save.token && save.requests.remove(save.seq) {
			n.ready.Results = append(n.ready.Results, Result{Seq: save.seq, Err: err})
		}
	}
}

// confirmWhenWritten answers the coordinator's request to confirm the save in a message.
func (n *Node) confirmWhenWritten(m Message) {
	var id string
	if len(m.Records) > 0 {
		id = m.Records[0].ID
	}
	n.awaitWrite(id, followerCopy{stream: n.upstream.stream, confirm: m.Confirm})
}

// writeFolder continues the saves whose wait for the disk has timed out, and starts the next Write.
func (n *Node) writeFolder() {
	if n.folder == nil {
		return
	}
	for _, w := range n.folder.takeTimedOut(n.clock.now) {
		n.continueSave(w.save, nil)
	}
	n.folder.checkClock(len(n.ready.Granted) > 0, n.list.topToken, n.clock)
	if n.folder.shouldWrite(n.otherFolders, n.clock.now) {
		n.ready.Write = n.folder.beginWrite(n.state(), backgroundBatch)
	}
}

func (n *Node) otherFolders() []FolderRef { return n.resumption.otherFolders(&n.members, n.clock.now) }

func (n *Node) state() NodeState {
	return NodeState{Clock: max(n.Clock(), int64(n.list.topToken)), Others: n.otherFolders()}
}

// Written reports the result of the last Write.
func (n *Node) Written(result WriteResult) {
	for _, w := range n.folder.endWrite(result, n.clock.now) {
		n.continueSave(w.save, n.folder.saveError(result.Records[w.id]))
	}
}

// LastWrite returns all that the folder of a node that ends still lacks, with the ends of its
// leases. It follows the Write that is under way. Call it after Leave, on a node with a folder.
func (n *Node) LastWrite() Write {
	for _, c := range n.claims.submitted() {
		if c.Token != 0 {
			n.table.merge(releaseRecord(n.members.self.Name, c, n.clock), 0)
		}
	}
	return n.folder.lastWrite(n.state())
}
