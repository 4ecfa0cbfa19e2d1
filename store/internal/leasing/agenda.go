package leasing

import "container/heap"

// agenda tracks which ids need a decision (a call of Node.decide), now or at a deadline. To mark an id is to
// queue it for a decision in the next call of Ready. Ready visits only the marked ids, so the cost of an
// event does not grow with the total number of ids.
type agenda struct {
	changed   []*idState   // the ids that were passed to mark; they need a decision in the next call of Ready
	deadlines deadlineHeap // the ids that need a decision later, ordered by agendaEntry.deadline

	// afterRenewal lists the ids that need a decision once this node's next renewal is confirmed. For each of
	// these ids, this node needs that confirmation before it can begin, move or release a lease.
	afterRenewal []*idState
}

// agendaEntry is the agenda's bookkeeping for one id, embedded in idState. Only the agenda changes it.
type agendaEntry struct {
	changed   bool // the id is already in agenda.changed, so mark does not add it twice
	deadline  Instant
	heapIndex int // the id's index in agenda.deadlines, or notScheduled
}

// mark queues an id for a decision in the next call of Ready.
func (a *agenda) mark(id *idState) {
	if !id.changed {
		id.changed = true
		a.changed = append(a.changed, id)
	}
}

// markAll marks every id. Its cost grows with the number of ids, so it is only for rare events.
func (a *agenda) markAll(ids idTable) {
	for _, id := range ids {
		a.mark(id)
	}
}

// markScheduled marks all ids that have a deadline, so that their deadlines are recomputed. A deadline can
// include the wait for this node's turn. So call markScheduled when the turns may have changed, for example
// because a node has left.
func (a *agenda) markScheduled() {
	for _, id := range a.deadlines {
		a.mark(id)
	}
}

// markNaming marks the ids whose record names s as holder or heir.
func (a *agenda) markNaming(s *session) {
	for id := range s.namedBy {
		a.mark(id)
	}
}

// markDue marks the ids whose deadline has come.
func (a *agenda) markDue(now Instant) {
	for len(a.deadlines) > 0 && a.deadlines[0].deadline <= now {
		a.mark(heap.Pop(&a.deadlines).(*idState))
	}
}

// awaitRenewal queues an id for a decision after this node's next renewal is confirmed.
func (a *agenda) awaitRenewal(id *idState) { a.afterRenewal = append(a.afterRenewal, id) }

func (a *agenda) noteRenewal() {
	for _, id := range a.afterRenewal {
		a.mark(id)
	}
	a.afterRenewal = nil
}

// takeMarked returns the marked ids, and clears the marks.
func (a *agenda) takeMarked() []*idState {
	marked := a.changed
	a.changed = nil
	for _, id := range marked {
		id.changed = false
	}
	return marked
}

func (a *agenda) nextDeadline() Instant {
	if len(a.deadlines) == 0 {
		return Never
	}
	return a.deadlines[0].deadline
}

// schedule sets when an id needs its next decision, replacing any earlier deadline. If the new deadline is
// [Never], the id is left without a deadline.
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
