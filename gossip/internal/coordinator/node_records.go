package coordinator

import (
	"fmt"
	"maps"
	"slices"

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
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(n.table.checkpoints)), uploadBatch) {
		records := make([]Record, len(ids))
		for i, id := range ids {
			owner, slot := parseRecordID(id)
			records[i] = checkpointRecord(owner, slot, n.table.get(id).Checkpoint)
		}
		n.send(s, Message{Records: records})
	}
	n.send(s, Message{Uploaded: true, Awaited: n.awaitedFolders(), StoppedLastAt: n.members.self.follower.stoppedLastAt})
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
	if isLate := n.resumption.done && from.Folder != "" && !m.Resumed; !isLate {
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
	stoppedAt := state.Clock
	for _, r := range records {
		n.table.merge(r, 0)
		stoppedAt = max(stoppedAt, r.Last.Stamp, int64(r.Checkpoint.Token))
		if len(r.Ends) > 0 {
			stoppedAt = max(stoppedAt, r.Ends[0].Time)
		}
	}
	n.clock.catchUp(stoppedAt + 1) // tokens must not fall if the clock of the host was set back
	for _, ref := range state.Others {
		ref.ListedAt = stoppedAt
		n.awaitFolder(ref)
	}
	if len(state.Others) == 0 {
		n.members.self.follower.noteStoppedLast(state.Clock)
	}

	n.table.unwritten = &idQueue{has: map[string]bool{}}
	n.history.noteRestored(stoppedAt)
	n.folder = &folder{optional: optional, node: state, dueAt: never}
}

// awaitWrite calls w.done when the record is on the disk, which is at once on a node without a folder.
func (n *Node) awaitWrite(w folderWait) {
	if n.folder == nil {
		w.done(nil)
		return
	}
	w.covered = !n.table.unwritten.has[w.id]
	if w.covered && !n.folder.writing[w.id] {
		w.done(nil)
		return
	}
	n.folder.waits = append(n.folder.waits, w)
}

// confirmWhenWritten answers the coordinator's request to confirm the save in a message.
func (n *Node) confirmWhenWritten(m Message) {
	var id string
	if len(m.Records) > 0 {
		id = m.Records[0].ID
	}
	s := n.upstream.stream
	n.awaitWrite(folderWait{id: id, until: n.clock.now + SlowWrite, done: func(error) {
		if n.upstream.stream == s {
			n.send(s, Message{Confirm: m.Confirm})
		}
	}})
}

// writeFolder ends the waits that are overdue, and starts the next Write.
func (n *Node) writeFolder() {
	f := n.folder
	if f == nil {
		return
	}
	f.endWaits(func(w folderWait) bool { return n.clock.now >= w.until }, nil)

	hasNewToken := len(n.ready.Granted) > 0 || int64(n.list.topToken) > f.node.Clock
	f.nodeStale = f.nodeStale || hasNewToken || n.Clock()-f.node.Clock >= int64(noteTimeEvery)
	if f.writing != nil {
		return
	}

	isUpToDate := len(n.table.unwritten.has) == 0 && !f.nodeStale && slices.Equal(n.otherFolders(), f.node.Others)
	if isUpToDate {
		f.dueAt = never
	} else if f.dueAt == never {
		f.dueAt = n.clock.now + backgroundDelay
	}
	if n.clock.now >= f.dueAt || len(f.waits) > 0 {
		n.ready.Write = n.nextWrite(backgroundBatch)
	}
}

// Written reports the result of the last Write.
func (n *Node) Written(result WriteResult) {
	f := n.folder
	for _, id := range slices.Sorted(maps.Keys(result.Records)) {
		n.table.unwritten.add(id)
	}
	f.writing = nil
	f.failing = len(result.Records) > 0 || result.Node != nil
	if f.failing {
		f.nodeStale, f.dueAt = true, n.clock.now+writeRetry
	}
	f.endWaits(func(w folderWait) bool { return w.covered }, result.Records)
}

// LastWrite returns all that the folder of a node that ends still lacks, with the ends of its
// leases. It follows the Write that is under way. Call it after Leave, on a node with a folder.
func (n *Node) LastWrite() Write {
	for _, c := range n.claims.submitted() {
		if c.Token != 0 {
			n.table.merge(releaseRecord(n.members.self.Name, c, n.clock), 0)
		}
	}
	for id := range n.folder.writing { // it may fail
		n.table.unwritten.add(id)
	}
	n.folder.nodeStale = true
	return *n.nextWrite(len(n.table.unwritten.has))
}
