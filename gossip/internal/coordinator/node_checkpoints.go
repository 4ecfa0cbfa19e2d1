package coordinator

import (
	"maps"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// Load asks for a checkpoint of a lease. It returns the Seq of the Result.
func (n *Node) Load(number uint64, slot hooks.Slot) uint64 {
	return n.request(Request{Claim: number, slot: slot})
}

// Save replaces a checkpoint of a lease, and keeps data. It returns the Seq of the Result.
func (n *Node) Save(number uint64, slot hooks.Slot, data []byte) uint64 {
	return n.request(Request{Claim: number, Save: true, slot: slot, Data: data})
}

// Cancel gives up a request, which then has no Result. A save may still take effect.
func (n *Node) Cancel(number, seq uint64) {
	if use := n.uses[number]; use != nil {
		use.take(seq)
	}
}

func (n *Node) request(r Request) uint64 {
	n.requestSeq++
	r.Seq = n.requestSeq
	if n.claims.get(r.Claim).Token == 0 || n.claims.hasExpired(r.Claim, n.clock.now) {
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: highlander.ErrLeaseLost})
		return r.Seq
	}

	use := n.uses[r.Claim]
	if use == nil {
		use = new(checkpointUse)
		n.uses[r.Claim] = use
	}
	if r.Save {
		use.latest[r.slot] = ownCheckpoint{seq: r.Seq, data: r.Data}
	}
	use.pending = append(use.pending, r)
	n.submit(r)
	return r.Seq
}

// submit sends a pending request to the coordinator. Without a stream, resubmitAll does so later.
func (n *Node) submit(r Request) {
	r.Token = n.claims.get(r.Claim).Token
	switch {
	case n.members.isCoordinator():
		n.queue = append(n.queue, queuedRequest{Request: r, from: n.members.self})
	case n.upstream.stream == 0 || n.upstream.generation == unknownGeneration:
	case n.upstream.generation == basic:
		n.failUnsupported(r, "checkpoints")
	case r.slot == hooks.MainSlot:
		n.send(n.upstream.stream, Message{Requests: []Request{r}})
	case n.upstream.servesJobs:
		n.send(n.upstream.stream, Message{JobRequests: []Request{r}})
	default:
		n.failUnsupported(r, "checkpoints for scheduled jobs")
	}
}

func (n *Node) resubmit(use *checkpointUse) {
	for _, r := range slices.Clone(use.pending) {
		n.submit(r)
	}
}

func (n *Node) resubmitAll() {
	for _, number := range slices.Sorted(maps.Keys(n.uses)) {
		n.resubmit(n.uses[number])
	}
}

// restoreCheckpoint handles a new token for a lease of this node. Another holder may have saved
// meanwhile, on the other side of a netsplit, so the lease saves its own checkpoints again.
func (n *Node) restoreCheckpoint(number uint64) {
	use := n.uses[number]
	if use == nil {
		return
	}
	for slot := range hooks.NumSlots {
		if own := use.latest[slot]; own.seq != 0 {
			use.take(own.seq)
			use.pending = slices.Insert(use.pending, 0, Request{Seq: own.seq, Claim: number, Save: true, slot: slot, Data: own.data})
		}
	}
	n.resubmit(use)

	// A coordinator of release 0.2 cannot serve the save of a job's checkpoint, but it replicates
	// the record that the save would have produced.
	isReplicaOnly := n.upstream.takesRecords() && !n.upstream.servesJobs
	if own := use.latest[hooks.JobSlot]; own.seq != 0 && isReplicaOnly {
		c := n.claims.get(number)
		n.table.merge(checkpointRecord(c.ID, hooks.JobSlot, Checkpoint{Token: c.Token, Seq: own.seq, Data: own.data}), 0)
	}
}

// failRequests ends the requests of a lease that is over.
func (n *Node) failRequests(number uint64, err error) {
	use := n.uses[number]
	if use == nil {
		return
	}
	for _, r := range use.pending {
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
	}
	delete(n.uses, number)
}

// receiveReply keeps a copy of the checkpoint, and completes the request.
func (n *Node) receiveReply(reply Reply) {
	use := n.uses[reply.Claim]
	if use == nil {
		return
	}
	r, found := use.find(reply.Seq)
	if !found {
		return
	}

	checkpoint := reply.Checkpoint
	if r.Save {
		checkpoint.Data = r.Data
	} else if use.latest[r.slot].seq == 0 {
		use.latest[r.slot] = ownCheckpoint{seq: r.Seq, data: checkpoint.Data}
	}
	record := checkpointRecord(n.claims.get(r.Claim).ID, r.slot, checkpoint)
	if checkpoint.Token != 0 {
		n.table.mergeQuietly(record, n.upstream.stream)
	}
	if !r.Save {
		use.take(r.Seq)
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Data: checkpoint.Data})
		return
	}

	n.writeOwnSave(record.ID, func(err error) {
		// Meanwhile the lease may have ended, or have repeated the save with a new token.
		if n.claims.get(r.Claim).Token == checkpoint.Token && use.take(r.Seq) {
			n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
		}
	})
}

// serveRequests serves the queued requests, if the coordinator knows all leases and checkpoints.
// Without its quorum it serves none: a Load might miss a save of the other side.
func (n *Node) serveRequests() {
	if len(n.queue) == 0 || !n.quorum.isReached() || !n.hasCompleteList() || slices.ContainsFunc(n.members.peers, (*peer).owesUpload) || !n.tryToResume() {
		return
	}
	n.queue = slices.DeleteFunc(n.queue, n.serve)
}

// tryToResume reports whether the coordinator may serve requests. All members must have uploaded
// their checkpoints.
func (n *Node) tryToResume() bool {
	if len(n.missingFolders()) == 0 {
		n.resume()
	} else if !n.resumption.reported {
		n.resumption.reported = true
		n.ready.MissingFolders, _ = n.MissingFolders()
	}
	return n.resumption.done
}

// serve serves or drops a request. It returns false if the request has to wait.
func (n *Node) serve(q queuedRequest) (done bool) {
	// The lease is over; or its holder repeats the request on a new stream or with a new token.
	c := q.from.claims[q.Claim]
	if c == nil || c.Token == 0 || q.stream != q.from.follower.stream || q.Token < c.Token {
		return true
	}
	if n.list.entry(c.ID).hasUnsettledHolder() {
		return false
	}

	if q.Save {
		n.beginSave(q, c)
	} else {
		n.reply(q.from, Reply{Seq: q.Seq, Claim: q.Claim, Checkpoint: n.table.get(recordID(c.ID, q.slot)).Checkpoint})
	}
	return true
}

func (n *Node) reply(to *peer, reply Reply) {
	if to == n.members.self {
		n.receiveReply(reply)
	} else {
		n.send(to.follower.stream, Message{Replies: []Reply{reply}})
	}
}

// beginSave stores the save of a holder, and passes it to the standbys of its id.
func (n *Node) beginSave(q queuedRequest, holder *claim) {
	save := &unconfirmedSave{queuedRequest: q, record: recordID(holder.ID, q.slot), storedBy: map[string]bool{q.from.Name: true}, askedAt: n.clock.now}
	n.saveCount++
	number := n.saveCount
	n.unconfirmed[number] = save

	earlier := n.table.get(save.record).Checkpoint
	n.table.merge(checkpointRecord(holder.ID, q.slot, Checkpoint{Token: q.Token, Seq: q.Seq, Data: q.Data}), 0)

	further := n.quorum.copiesNeeded(&n.members) - 1 // besides those of the holder and the coordinator
	if q.from != n.members.self {
		further--
	}
	switch standbys := n.list.entry(holder.ID).standbys(holder); {
	case further <= 0:
		n.copyTo(standbys, save.record, nil)
	case further <= len(standbys):
		n.askToStore(number, standbys)
	default:
		n.askToStore(number, n.members.replicas())
	}
	n.writeCopy(save.record, earlier, func() { n.noteStored(number, n.members.self) })
}

// copyTo sends a record to followers, without waiting for the next round.
func (n *Node) copyTo(followers []*peer, id string, confirm []uint64) {
	for _, p := range followers {
		n.send(p.follower.stream, Message{Records: []Record{n.table.get(id)}, Confirm: confirm})
	}
}

// askToStore sends a save to those of some followers that lack it. Each answers when it has stored it.
func (n *Node) askToStore(number uint64, followers []*peer) {
	save := n.unconfirmed[number]
	save.askedAt = n.clock.now
	n.copyTo(slices.DeleteFunc(followers, func(p *peer) bool { return save.storedBy[p.Name] }), save.record, []uint64{number})
}

// noteStored notes that a node has a save.
func (n *Node) noteStored(number uint64, p *peer) {
	if save := n.unconfirmed[number]; save != nil {
		save.storedBy[p.Name] = true
		n.confirmIfStored(number)
	}
}

// confirmIfStored answers a save if enough nodes have it, and reports whether it has.
func (n *Node) confirmIfStored(number uint64) bool {
	save := n.unconfirmed[number]
	if len(save.storedBy) < n.quorum.copiesNeeded(&n.members) {
		return false
	}
	delete(n.unconfirmed, number)
	if save.stream == save.from.follower.stream { // else the holder repeats the request
		n.reply(save.from, Reply{Seq: save.Seq, Claim: save.Claim, Checkpoint: Checkpoint{Token: save.Token, Seq: save.Seq}})
	}
	return true
}

// retryConfirmations looks at the saves that have waited for long. Fewer nodes may be needed by now.
func (n *Node) retryConfirmations() {
	for _, number := range slices.Sorted(maps.Keys(n.unconfirmed)) {
		if n.clock.now-n.unconfirmed[number].askedAt >= confirmRetry && !n.confirmIfStored(number) {
			n.askToStore(number, n.members.replicas())
		}
	}
}
