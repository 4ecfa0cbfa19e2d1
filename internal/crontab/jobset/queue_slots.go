package jobset

import (
	"cmp"
	"time"

	"highlander/internal/crontab/cronline"
)

// maxStarting is how many runs may be between the save of their tick and the start of their command.
// Hundreds at once would leave a small node no CPU time to renew its leases, and all of their ticks
// would be lost with it. One at a time would cost each run a round trip to the server. Sixteen
// commands that compute can already stall a node with a quarter of a core for over a second.
const maxStarting = 8

// position orders the runs that wait for a slot.
type position struct {
	tick  time.Time
	index int64 // of the line in its set
}

func (p position) isBefore(other position) bool {
	return cmp.Or(p.tick.Compare(other.tick), cmp.Compare(p.index, other.index)) < 0
}

// takeSlot returns a slot for a line, or nil. It then notifies the line when its turn has come.
func (q *queue) takeSlot(l *line, tick time.Time) cronline.Slot {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.hasSlotFor(q.waiterFor(l, tick)) {
		return nil
	}

	delete(q.waiters, l)
	q.taken++
	q.starting++
	q.wakeFirst()
	return &slot{queue: q}
}

func (q *queue) freeSlots() int {
	free := maxStarting - q.starting
	if q.maxRuns > 0 {
		return min(free, q.maxRuns-q.taken-q.failed)
	}
	return free
}

// hasSlotFor reports whether a slot is left for w when all that are ahead of it have taken theirs.
func (q *queue) hasSlotFor(w *waiter) bool {
	free := q.freeSlots()
	for _, other := range q.waiters {
		if free <= 0 {
			return false
		}
		if other.isAheadOf(w) {
			free--
		}
	}
	if q.maxRuns > 0 { // otherwise nothing depends on the exact order
		free -= q.expectedBefore(w.position)
	}
	return free > 0
}

// isAheadOf reports whether w gets its slot before other, which is not held up.
func (w *waiter) isAheadOf(other *waiter) bool {
	// Late runs of one tick are held up by the same runs, so w has only yet to learn that it may go.
	isAboutToAsk := other.late && w.tick.Equal(other.tick)
	return w.position.isBefore(other.position) && (!w.delayed || isAboutToAsk)
}

// expectedBefore counts the lines before a place whose tick has just come, and which are not waiting.
// The timers of one tick fire in any order.
func (q *queue) expectedBefore(p position) (lines int) {
	now := time.Now()
	for l, a := range q.announcements {
		next := a.runs[len(a.runs)-1]
		isJustDue := next.Started.IsZero() && now.Sub(next.Tick) < cronline.LateAfter
		if isJustDue && q.waiters[l] == nil && l.positionOf(next.Tick).isBefore(p) {
			lines++
		}
	}
	return lines
}

// wakeFirst notifies the first waiter if there is a slot for it. Taking that slot wakes the next.
func (q *queue) wakeFirst() {
	if q.freeSlots() <= 0 {
		return
	}
	var first *waiter
	for _, w := range q.waiters {
		if !w.delayed && (first == nil || w.position.isBefore(first.position)) {
			first = w
		}
	}
	if first != nil && q.hasSlotFor(first) {
		notify(first.line.changed)
	}
}

// countFailure keeps the slot of a failed attempt from the next run until the node has been checked.
// Otherwise the whole queue could fail on a node that has lost its mount.
func (q *queue) countFailure() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failed++
}

// clearFailures frees the slots of all failed attempts.
func (q *queue) clearFailures() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failed = 0
	q.wakeFirst()
}

// slot implements [cronline.Slot]. The lock of its queue guards its fields.
type slot struct {
	queue             *queue
	started, released bool
}

func (s *slot) Started() { s.decrementOnce(&s.started, &s.queue.starting) }

func (s *slot) Release() {
	s.Started()
	s.decrementOnce(&s.released, &s.queue.taken)
}

// decrementOnce takes the slot out of one count of its queue, unless that is done.
func (s *slot) decrementOnce(done *bool, count *int) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	if !*done {
		*done = true
		*count--
		s.queue.wakeFirst()
	}
}
