package coordinator

// This file routes the writes to the state folder, and the saves that wait for them.

// Restore gives a new node the content of its folder, and makes it keep the folder up to date. If the
// folder is optional, a save succeeds even if it cannot be written there.
func (n *Node) Restore(state NodeState, records []Record, optional bool) {
	for _, r := range records {
		n.table.merge(r, 0)
	}
	if state.Synced.Checkpoints != len(n.table.checkpoints) {
		state.Synced = SyncMark{}
	}
	n.members.self.follower.noteSynced(state.Synced)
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
	return NodeState{Clock: max(n.Clock(), int64(n.list.topToken)), Others: n.otherFolders(), Synced: n.syncMark()}
}

// syncMark returns the mark for a folder that has the whole table. It is zero unless this node is part
// of a cluster that serves loads and saves.
func (n *Node) syncMark() SyncMark {
	if !n.resumption.done || !n.quorum.isReached() || !n.HasCheckpoints() {
		return SyncMark{}
	}
	return SyncMark{At: n.Clock(), Checkpoints: len(n.table.checkpoints), Quorum: majorityQuorum(&n.members)}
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
