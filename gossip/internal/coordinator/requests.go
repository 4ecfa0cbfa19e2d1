package coordinator

import (
	"maps"
	"slices"

	"highlander/internal/hooks"
)

// ownRequests has the loads and saves of this node's leases. A request stays pending until it has a
// Result, and is repeated for each new stream, coordinator or token.
type ownRequests struct {
	byClaim map[uint64]*leaseRequests // the leases that have made a request and are not over
	lastSeq uint64                    // of the newest request
}

// leaseRequests is the state of one lease.
type leaseRequests struct {
	pending []Request // in the order in which to submit them
	latest  [hooks.NumSlots]ownCheckpoint
}

// ownCheckpoint is what a lease saved last in a slot, or else loaded first.
type ownCheckpoint struct {
	seq  uint64 // of that request; zero if there was none
	data []byte
}

func newOwnRequests() ownRequests { return ownRequests{byClaim: map[uint64]*leaseRequests{}} }

func (o *ownRequests) nextSeq() uint64 {
	o.lastSeq++
	return o.lastSeq
}

// of returns the state of a lease, or nil.
func (o *ownRequests) of(number uint64) *leaseRequests { return o.byClaim[number] }

// claimNumbers returns the leases that have a state, in ascending order.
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

// find returns a pending request.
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

// endLease forgets a lease, and returns its pending requests.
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

// saveAgain puts a save of each latest checkpoint in front of the pending requests.
func (l *leaseRequests) saveAgain(number uint64) {
	for slot := range hooks.NumSlots {
		if own := l.latest[slot]; own.seq != 0 {
			l.remove(own.seq)
			l.pending = slices.Insert(l.pending, 0, Request{Seq: own.seq, Claim: number, Save: true, slot: slot, Data: own.data})
		}
	}
}
