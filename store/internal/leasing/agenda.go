package leasing

import "container/heap"

// agenda holds the ids that need a decision, now or later, so that an event costs no more for
// all the ids that it does not concern. For sessions, see sessionTable.relevant.
type agenda struct {
	changed   []*idState   // decide now
	deadlines deadlineHeap // decide at idState.deadline

	// afterRenewal has the ids that wait for a confirmed renewal, to begin, release or move a lease.
	afterRenewal []*idState
}

// agendaEntry is the place of one id on the agenda. Only the agenda changes it.
type agendaEntry struct {
	changed   bool // the id is in agenda.changed, exactly once
	deadline  Instant
	heapIndex int // in agenda.deadlines, or notScheduled
}

// mark has the next Ready decide about an id.
func (a *agenda) mark(id *idState) {
	if !id.changed {
		id.changed = true
		a.changed = append(a.changed, id)
	}
}

// markAll is for rare events that concern every id.
func (a *agenda) markAll(ids idTable) {
	for _, id := range ids {
		a.mark(id)
	}
}

// markScheduled marks all ids that have a deadline. It may be a turn to write, and turns change with
// the set of nodes.
func (a *agenda) markScheduled() {
	for _, id := range a.deadlines {
		a.mark(id)
	}
}

// markNaming marks the ids that name a session as their holder or heir.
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

// awaitRenewal has an id marked when the next renewal is confirmed.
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
