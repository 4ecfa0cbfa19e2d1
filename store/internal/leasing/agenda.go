package leasing

import (
	"container/heap"
	"time"
)

// agenda holds the ids that need a decision, now or later, so that an event costs no more for
// all the ids that it does not concern. Sessions are few: Ready looks at each of them.
type agenda struct {
	changed   []*idState   // decide now
	deadlines deadlineHeap // decide at idState.deadline

	// afterRenewal has the ids whose lease is too short to begin before the next renewal.
	afterRenewal []*idState

	// renewing counts the leases that end with the session, by how long their child takes to
	// stop. A renewal moves all their deadlines at once.
	renewing map[time.Duration]int
}

// markChanged has the next Ready decide about an id.
func (n *Node) markChanged(id *idState) {
	if !id.changed {
		id.changed = true
		n.agenda.changed = append(n.agenda.changed, id)
	}
}

// markAllChanged is for rare events that concern every id.
func (n *Node) markAllChanged() {
	for _, id := range n.ids {
		n.markChanged(id)
	}
}

// markScheduled marks the ids that may be waiting for their turn, when the set of nodes changes.
func (n *Node) markScheduled() {
	for _, id := range n.agenda.deadlines {
		n.markChanged(id)
	}
}

// markNaming marks the ids that name a session as their holder or heir.
func (n *Node) markNaming(s *session) {
	for id := range s.namedBy {
		n.markChanged(id)
	}
}

func (n *Node) markAfterRenewal() {
	for _, id := range n.agenda.afterRenewal {
		n.markChanged(id)
	}
	n.agenda.afterRenewal = nil
}

// decideIDs decides about the ids that have changed or fallen due, and returns the next deadline.
func (n *Node) decideIDs() Instant {
	a := &n.agenda
	for len(a.deadlines) > 0 && a.deadlines[0].deadline <= n.now {
		n.markChanged(heap.Pop(&a.deadlines).(*idState))
	}
	if n.firstStopAt() <= n.now {
		n.markAllChanged()
	}

	for _, id := range a.changed {
		id.changed = false
		a.schedule(id, n.decide(id))
	}
	a.changed = nil

	n.leasesEnd = n.sessionEnd()
	if len(a.deadlines) == 0 {
		return n.firstStopAt()
	}
	return min(n.firstStopAt(), a.deadlines[0].deadline)
}

// firstStopAt returns when the first child has to be told to stop, unless the session is renewed.
func (n *Node) firstStopAt() Instant {
	first := Never
	for stopWithin := range n.agenda.renewing {
		first = min(first, stopAt(n.sessionEnd(), stopWithin))
	}
	return first
}

// countRenewing adds to the number of leases that end with the session.
func (a *agenda) countRenewing(stopWithin time.Duration, delta int) {
	if a.renewing == nil {
		a.renewing = map[time.Duration]int{}
	}
	if a.renewing[stopWithin] += delta; a.renewing[stopWithin] == 0 {
		delete(a.renewing, stopWithin)
	}
}

// schedule replaces the deadline of an id.
func (a *agenda) schedule(id *idState, deadline Instant) {
	if id.heapIndex != notScheduled {
		heap.Remove(&a.deadlines, id.heapIndex)
	}
	id.deadline = deadline
	if deadline != Never {
		heap.Push(&a.deadlines, id)
	}
}

// notScheduled is the heapIndex of an id without a deadline.
const notScheduled = -1

// deadlineHeap implements heap.Interface.
type deadlineHeap []*idState

func (h deadlineHeap) Len() int           { return len(h) }
func (h deadlineHeap) Less(i, j int) bool { return h[i].deadline < h[j].deadline }

func (h deadlineHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

func (h *deadlineHeap) Push(x any) {
	id := x.(*idState)
	id.heapIndex = len(*h)
	*h = append(*h, id)
}

func (h *deadlineHeap) Pop() any {
	last := len(*h) - 1
	id := (*h)[last]
	*h = (*h)[:last]
	id.heapIndex = notScheduled
	return id
}
