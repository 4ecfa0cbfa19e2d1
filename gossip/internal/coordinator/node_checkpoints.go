package coordinator

import (
	"errors"
	"fmt"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// This file routes loads and saves. Each goes through the coordinator, which serves only the holder
// on its list, and only after all followers have uploaded their checkpoints. The steps of a save are:
//
//	holder        request, submit
//	coordinator   serveRequests, beginSave
//	followers     confirmWhenWritten
//	coordinator   noteStored, confirmIfStored
//	holder        receiveReply, continueSave

// Load asks for a checkpoint of a lease. It returns the Seq of the Result.
func (n *Node) Load(number uint64, slot hooks.Slot) uint64 {
	return n.request(Request{Claim: number, slot: slot})
}

// Save replaces a checkpoint of a lease, and keeps data. It returns the Seq of the Result.
func (n *Node) Save(number uint64, slot hooks.Slot, data []byte) uint64 {
	return n.request(Request{Claim: number, Save: true, slot: slot, Data: data})
}

// Cancel gives up a request, which then has no Result. A save may still take effect.
func (n *Node) Cancel(number, seq uint64) { n.requests.cancel(number, seq) }

func (n *Node) request(r Request) uint64 {
	r.Seq = n.requests.nextSeq()
	if n.claims.get(r.Claim).Token == 0 || n.claims.hasExpired(r.Claim, n.clock.now) {
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: highlander.ErrLeaseLost})
		return r.Seq
	}
	n.requests.add(r)
	n.submit(r)
	return r.Seq
}

// submit sends a pending request to the coordinator. Without a stream, resubmitAll does so later.
func (n *Node) submit(r Request) {
	r.Token = n.claims.get(r.Claim).Token
	if n.members.isCoordinator() {
		n.queue.add(n.members.self, r)
		return
	}
	if !n.upstream.takesRequests() {
		return
	}

	m, missingFeature := n.upstream.messageFor(r)
	if missingFeature != "" {
		n.requests.cancel(r.Claim, r.Seq)
		err := fmt.Errorf("%w: the coordinator %s runs a release without %s; upgrade all nodes", errors.ErrUnsupported, n.Coordinator().Name, missingFeature)
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
		return
	}
	n.send(n.upstream.stream, m)
}

func (n *Node) resubmit(requests *leaseRequests) {
	for _, r := range slices.Clone(requests.pending) { // submit may cancel a request
		n.submit(r)
	}
}

func (n *Node) resubmitAll() {
	for _, number := range n.requests.claimNumbers() {
		n.resubmit(n.requests.of(number))
	}
}

// restoreCheckpoint handles a new token for a lease of this node. Another holder may have saved
// meanwhile, on the other side of a netsplit, so the lease saves its own checkpoints again.
func (n *Node) restoreCheckpoint(number uint64) {
	requests := n.requests.of(number)
	if requests == nil {
		return
	}
	requests.saveAgain(number)
	n.resubmit(requests)

	// A coordinator of release 0.2 cannot serve the save of a job's checkpoint, but it replicates
	// the record that the save would have produced.
	isReplicaOnly := n.upstream.takesRecords() && !n.upstream.servesJobs
	if own := requests.latest[hooks.JobSlot]; own.seq != 0 && isReplicaOnly {
		c := n.claims.get(number)
		n.table.merge(checkpointRecord(c.ID, hooks.JobSlot, Checkpoint{Token: c.Token, Seq: own.seq, Data: own.data}), 0)
	}
}

// failRequests ends the requests of a lease that is over.
func (n *Node) failRequests(number uint64, err error) {
	for _, r := range n.requests.endLease(number) {
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
	}
}

// receiveReply keeps a copy of the checkpoint. That completes a load; a save still has to be written.
func (n *Node) receiveReply(reply Reply) {
	r, found := n.requests.find(reply.Claim, reply.Seq)
	if !found {
		return
	}

	checkpoint := reply.Checkpoint
	if r.Save {
		checkpoint.Data = r.Data
	}
	record := checkpointRecord(n.claims.get(r.Claim).ID, r.slot, checkpoint)
	if checkpoint.Token != 0 {
		n.table.mergeQuietly(record, n.upstream.stream)
	}

	requests := n.requests.of(r.Claim)
	if r.Save {
		n.awaitWrite(record.ID, holderCopy{requests: requests, claim: r.Claim, seq: r.Seq, token: checkpoint.Token})
		return
	}
	requests.completeLoad(r, checkpoint.Data)
	n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Data: checkpoint.Data})
}

// serveRequests serves the queued requests, once the coordinator knows all leases and checkpoints.
func (n *Node) serveRequests() {
	if n.queue.isEmpty() || !n.hasCompleteList() {
		return
	}
	// A Load could miss a save on the other side of a netsplit, or a save that only a follower has.
	if !n.quorum.isReached() || slices.ContainsFunc(n.members.peers, (*peer).owesUpload) {
		return
	}

	resumed, report := n.resumption.tryFinish(&n.members, n.clock.now)
	if report {
		n.ready.MissingFolders, _ = n.MissingFolders()
	}
	if resumed {
		n.queue.drain(&n.list, n.serve)
	}
}

// serve answers a load, or begins a save.
func (n *Node) serve(r queuedRequest, holder *claim) {
	if r.Save {
		n.beginSave(r, holder)
	} else {
		n.reply(r.from, Reply{Seq: r.Seq, Claim: r.Claim, Checkpoint: n.table.get(recordID(holder.ID, r.slot)).Checkpoint})
	}
}

func (n *Node) reply(to *peer, reply Reply) {
	if to == n.members.self {
		n.receiveReply(reply)
	} else {
		n.send(to.follower.stream, Message{Replies: []Reply{reply}})
	}
}

// beginSave stores the save of a holder, and passes it to the standbys of its id.
func (n *Node) beginSave(r queuedRequest, holder *claim) {
	record := checkpointRecord(holder.ID, r.slot, Checkpoint{Token: r.Token, Seq: r.Seq, Data: r.Data})
	earlier := n.table.get(record.ID).Checkpoint
	n.table.merge(record, 0)
	save := n.confirmations.begin(r, record.ID, n.clock.now)
	n.replicate(save, n.list.entry(holder.ID).standbys(holder))
	n.awaitWrite(record.ID, coordinatorCopy{number: save.number, earlier: earlier})
}

// replicate asks the hosts of the holder and the coordinator to store a save. If those are too few,
// it adds the hosts of the standbys, and then all hosts. The standbys get the save in any case.
func (n *Node) replicate(save *unconfirmedSave, standbys []*peer) {
	asked := n.members.withSiblings(save.from, n.members.self)
	if !n.quorum.areEnoughCopies(asked, &n.members) {
		asked = n.members.withSiblings(append(asked, standbys...)...)
	}
	if !n.quorum.areEnoughCopies(asked, &n.members) {
		asked = n.members.replicas()
	}
	unasked := slices.DeleteFunc(standbys, func(p *peer) bool { return slices.Contains(asked, p) })
	n.askToStore(save, asked)
	n.copyTo(unasked, save.recordID, nil)
}

// copyTo sends a record to followers, without waiting for the next round.
func (n *Node) copyTo(followers []*peer, id string, confirm []uint64) {
	for _, p := range followers {
		n.send(p.follower.stream, Message{Records: []Record{n.table.get(id)}, Confirm: confirm})
	}
}

// askToStore sends a save to the candidates that lack it. Each answers when it has stored the save.
func (n *Node) askToStore(save *unconfirmedSave, candidates []*peer) {
	n.copyTo(save.ask(candidates, n.clock.now), save.recordID, []uint64{save.number})
}

// noteStored notes that a node has a save.
func (n *Node) noteStored(number uint64, p *peer) {
	if save := n.confirmations.noteStored(number, p); save != nil {
		n.confirmIfStored(save)
	}
}

// confirmIfStored answers a save if enough nodes have stored it, and reports whether they have.
func (n *Node) confirmIfStored(save *unconfirmedSave) bool {
	if !n.quorum.areEnoughCopies(save.storedBy, &n.members) {
		return false
	}
	n.confirmations.remove(save)
	if save.isStreamCurrent() {
		n.reply(save.from, save.reply())
	}
	return true
}

// retryConfirmations asks all followers to store the overdue saves, unless the cluster has shrunk
// and their copies are now enough.
func (n *Node) retryConfirmations() {
	for _, save := range n.confirmations.overdue(n.clock.now) {
		if !n.confirmIfStored(save) {
			n.askToStore(save, n.members.replicas())
		}
	}
}
