package coordinator

import (
	"maps"
	"slices"

	"highlander/internal/hooks"
)

// ownRequests tracks the loads and saves of this node's leases. A request stays pending until its Result is
// reported, and is resent whenever the stream, the coordinator or the lease's token changes.
type ownRequests struct {
	// byClaim maps the claim number of a lease to its requests. The lease's first request adds the element, and
	// the end of the lease deletes it.
	byClaim map[uint64]*leaseRequests

	lastSeq uint64 // the Seq of the newest request
}

// leaseRequests holds the pending requests of one lease, and its latest checkpoints. An id can have one
// checkpoint in each hooks.Slot.
type leaseRequests struct {
	pending []Request // sorted in the order in which they must be sent to the coordinator
	latest  [hooks.NumSlots]ownCheckpoint
}

// ownCheckpoint is a holder's copy of one of its checkpoints: the data that it last saved or, if it has not
// saved yet, the data that it first loaded. When its lease gets a new token, the holder saves this data again,
// to replace what a holder on the other side of a netsplit may have saved (rule Save again).
type ownCheckpoint struct {
	seq  uint64 // the Seq of the request that saved or loaded data; zero if there was no such request
	data []byte
}

func newOwnRequests() ownRequests { return ownRequests{byClaim: map[uint64]*leaseRequests{}} }

func (o *ownRequests) nextSeq() uint64 {
	o.lastSeq++
	return o.lastSeq
}

// of returns the requests of the lease with the given claim number, or nil if it has made none.
func (o *ownRequests) of(number uint64) *leaseRequests { return o.byClaim[number] }

// claimNumbers returns the claim numbers of the leases that have made a request, in ascending order.
func (o *ownRequests) claimNumbers() []uint64 { return slices.Sorted(maps.Keys(o.byClaim)) }

func (o *ownRequests) add(r Request) {
	l := o.byClaim[r.Claim]
	if l == nil {
		l = new(leaseRequests)
		o.byClaim[r.Claim] = l
	}
	if r.Save {
		l.latest[r.slot] = ownCheckpoint{seq: r.Seq, data: r.Data}
	}
	l.pending = append(l.pending, r)
}

// find returns the pending request with the given claim number and Seq.
func (o *ownRequests) find(number, seq uint64) (r Request, found bool) {
	if l := o.byClaim[number]; l != nil {
		if i := slices.IndexFunc(l.pending, func(r Request) bool { return r.Seq == seq }); i >= 0 {
			return l.pending[i], true
		}
	}
	return Request{}, false
}

func (o *ownRequests) cancel(number, seq uint64) {
	if l := o.byClaim[number]; l != nil {
		l.remove(seq)
	}
}

// endLease deletes the state of a lease, and returns the requests that were still pending.
func (o *ownRequests) endLease(number uint64) []Request {
	l := o.byClaim[number]
	if l == nil {
		return nil
	}
	delete(o.byClaim, number)
	return l.pending
}

// remove removes a request, and reports whether it was pending.
func (l *leaseRequests) remove(seq uint64) bool {
	before := len(l.pending)
	l.pending = slices.DeleteFunc(l.pending, func(r Request) bool { return r.Seq == seq })
	return len(l.pending) < before
}

func (l *leaseRequests) completeLoad(r Request, data []byte) {
	if l.latest[r.slot].seq == 0 {
		l.latest[r.slot] = ownCheckpoint{seq: r.Seq, data: data}
	}
	l.remove(r.Seq)
}

// saveAgain queues a new save of each checkpoint that the lease has loaded or saved. These saves go to the
// front of the pending requests.
func (l *leaseRequests) saveAgain(number uint64) {
	for slot := range hooks.NumSlots {
		if own := l.latest[slot]; own.seq != 0 {
			l.remove(own.seq)
			l.pending = slices.Insert(l.pending, 0, Request{Seq: own.seq, Claim: number, Save: true, slot: slot, Data: own.data})
		}
	}
}
