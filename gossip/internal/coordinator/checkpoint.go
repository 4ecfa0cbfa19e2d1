package coordinator

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// Every Load and Save goes through the coordinator, which serves only the holder on its list, and
// only after all followers have uploaded their checkpoints. confirm.go says when a save is confirmed.

// uploadBatch is how many checkpoints one message carries.
const uploadBatch = 256

// Request is a Load or a Save on its way to the coordinator. It may be repeated.
type Request struct {
	Seq   uint64 // grows with each request of a node
	Claim uint64
	Token uint64 // of the lease, as its holder knows it
	Save  bool
	slot  hooks.Slot // not sent: the field of the Message implies it
	Data  []byte
}

// Reply says that a request has succeeded.
type Reply struct {
	Seq        uint64
	Claim      uint64
	Checkpoint Checkpoint // that was loaded; without Data after a save
}

// Result is the outcome of a Load or a Save.
type Result struct {
	Seq  uint64
	Data []byte // that was loaded; it must not be modified
	Err  error
}

// checkpointUse is the state of a lease of this node that has called Load or Save.
type checkpointUse struct {
	pending []Request
	latest  [hooks.NumSlots]ownCheckpoint
}

// ownCheckpoint is what a lease saved last in a slot, or else loaded first.
type ownCheckpoint struct {
	seq  uint64 // of that request; zero if there was none
	data []byte
}

// queuedRequest is a request that the coordinator has not served yet.
type queuedRequest struct {
	Request
	from   *peer
	stream Stream
}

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

// find returns a pending request.
func (u *checkpointUse) find(seq uint64) (r Request, found bool) {
	i := slices.IndexFunc(u.pending, func(r Request) bool { return r.Seq == seq })
	if i < 0 {
		return r, false
	}
	return u.pending[i], true
}

// take removes a request from the pending ones, and reports whether it was among them.
func (u *checkpointUse) take(seq uint64) bool {
	before := len(u.pending)
	u.pending = slices.DeleteFunc(u.pending, func(r Request) bool { return r.Seq == seq })
	return len(u.pending) < before
}

func (n *Node) request(r Request) uint64 {
	n.requestSeq++
	r.Seq = n.requestSeq
	if n.claims[r.Claim].Token == 0 || n.hasExpired(r.Claim) {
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
	r.Token = n.claims[r.Claim].Token
	switch {
	case n.coordinator == n.self:
		n.queue = append(n.queue, queuedRequest{Request: r, from: n.self})
	case n.upstream == 0 || n.upstreamGeneration == unknownGeneration:
	case n.upstreamGeneration == basic:
		n.failUnsupported(r, "checkpoints")
	case r.slot == hooks.MainSlot:
		n.send(n.upstream, Message{Requests: []Request{r}})
	case n.upstreamServesJobs:
		n.send(n.upstream, Message{JobRequests: []Request{r}})
	default:
		n.failUnsupported(r, "checkpoints for scheduled jobs")
	}
}

// failUnsupported ends a request that needs a feature which the coordinator lacks.
func (n *Node) failUnsupported(r Request, feature string) {
	n.Cancel(r.Claim, r.Seq)
	err := fmt.Errorf("%w: the coordinator %s runs a release without %s; upgrade all nodes", errors.ErrUnsupported, n.coordinator.Name, feature)
	n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
}

// receiveRequests queues the requests in a message of a follower.
func (n *Node) receiveRequests(p *peer, m Message) {
	for slot, requests := range [...][]Request{hooks.MainSlot: m.Requests, hooks.JobSlot: m.JobRequests} {
		for _, r := range requests {
			r.slot = hooks.Slot(slot)
			n.queue = append(n.queue, queuedRequest{Request: r, from: p, stream: p.stream})
		}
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
	isReplicaOnly := n.upstream != 0 && n.upstreamGeneration == extended && !n.upstreamServesJobs
	if own := use.latest[hooks.JobSlot]; own.seq != 0 && isReplicaOnly {
		c := n.claims[number]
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
	record := checkpointRecord(n.claims[r.Claim].ID, r.slot, checkpoint)
	if checkpoint.Token != 0 {
		n.table.mergeQuietly(record, n.upstream)
	}
	if !r.Save {
		use.take(r.Seq)
		n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Data: checkpoint.Data})
		return
	}

	n.writeOwnSave(record.ID, func(err error) {
		// Meanwhile the lease may have ended, or have repeated the save with a new token.
		if n.claims[r.Claim].Token == checkpoint.Token && use.take(r.Seq) {
			n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
		}
	})
}

// HasCheckpoints reports whether a new node has copied the checkpoints of its coordinator, so that
// the other nodes may stop. It is true if there is no node to copy them from.
func (n *Node) HasCheckpoints() bool {
	return n.coordinator == n.self || n.upstreamGeneration == basic || n.upstreamUploaded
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
	n.send(s, Message{Uploaded: true, Awaited: n.awaitedFolders(), StoppedLastAt: n.self.stoppedLastAt})
}

// serveRequests serves the queued requests, if the coordinator knows all leases and checkpoints.
// Without its quorum it serves none: a Load might miss a save of the other side.
func (n *Node) serveRequests() {
	if len(n.queue) == 0 || !n.hasQuorum() || !n.hasCompleteList() || slices.ContainsFunc(n.peers, (*peer).owesUpload) || !n.tryToResume() {
		return
	}
	n.queue = slices.DeleteFunc(n.queue, n.serve)
}

func (p *peer) owesUpload() bool {
	return p.presence != gone && p.generation == extended && !p.uploaded
}

// serve serves or drops a request. It returns false if the request has to wait.
func (n *Node) serve(q queuedRequest) (done bool) {
	// The lease is over; or its holder repeats the request on a new stream or with a new token.
	c := q.from.claims[q.Claim]
	if c == nil || c.Token == 0 || q.stream != q.from.stream || q.Token < c.Token {
		return true
	}
	if slices.ContainsFunc(n.ids[c.ID].claims, isUnsettledHolder) {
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
	if to == n.self {
		n.receiveReply(reply)
	} else {
		n.send(to.stream, Message{Replies: []Reply{reply}})
	}
}
