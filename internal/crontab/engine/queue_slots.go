package engine

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/crontab/cronline"
)

// maxStarting is how many runs may be between the save of their tick and the start of their
// command. Hundreds at once would leave a small node no CPU time to renew its leases, and all of
// their ticks would be lost with those leases. One at a time would cost each run a round trip to
// the server. Sixteen CPU-bound commands can already stall a node with a quarter of a core for over
// a second.
const maxStarting = 8

// maxStartingFunctions replaces maxStarting in a set, where a start costs little more than its save. It lets the
// saves fill the batches in which a node writes to its server.
const maxStartingFunctions = 500

// position orders the runs that wait for a slot: by tick, and then by the order of the jobs in the
// crontab.
type position struct {
	tick  time.Time
	index int64 // the job's position in the crontab
}

func (p position) compare(other position) int {
	return cmp.Or(p.tick.Compare(other.tick), cmp.Compare(p.index, other.index))
}

func (p position) isBefore(other position) bool { return p.compare(other) < 0 }

// takeSlot returns a slot for the run of l for tick. If l has to wait, takeSlot returns nil, and
// the queue notifies l when a slot is available for it.
func (q *queue) takeSlot(l *line, tick time.Time) cronline.Slot {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.waiterFor(l, tick)
	if !q.hasSlotFor(w) {
		return nil
	}

	q.remove(w)
	l.slots.Add(1)
	q.taken++
	q.starting++
	q.wakeFirst()
	return &slot{queue: q, line: l}
}

func (q *queue) freeSlots() int {
	free := maxStarting - q.starting
	if q.ofFunctions {
		free = maxStartingFunctions - q.starting
	}
	if q.maxRuns > 0 {
		return min(free, q.maxRuns-q.taken)
	}
	return free
}

// hasSlotFor reports whether a slot would be left for w after all jobs that are ahead of w in the
// queue have taken theirs.
func (q *queue) hasSlotFor(w *waiter) bool {
	free := q.freeSlots()
	for _, other := range q.order[:q.firstAt(w.position)] {
		if free <= 0 {
			return false
		}
		if other.isAheadOf(w) {
			free--
		}
	}
	// Also reserve slots for jobs that are ahead of w and due, but have not asked yet. Do so only
	// if maxRuns is set. Without that limit, no run waits for another run to end, so the exact
	// order does not matter.
	if q.maxRuns > 0 {
		free -= q.expectedBefore(w.position)
	}
	return free > 0
}

// isAheadOf reports whether w gets a slot before other, which is asking for a slot now. A waiter
// that is still waiting for runs of earlier ticks (delayed) does not block the waiters behind it.
func (w *waiter) isAheadOf(other *waiter) bool {
	// Late runs of the same tick wait for the same earlier runs. So if other is no longer delayed,
	// neither is w, although w has not asked again yet.
	isAboutToAsk := other.late && w.tick.Equal(other.tick)
	return w.position.isBefore(other.position) && (!w.delayed || isAboutToAsk)
}

// expectedBefore counts the jobs that would be ahead of position p in the queue, whose tick is less
// than LateAfter overdue, and which have not asked for a slot yet. Slots are reserved for them,
// because the timers of jobs with the same tick fire in any order.
func (q *queue) expectedBefore(p position) (lines int) {
	now := time.Now()
	for l, a := range q.announcements {
		next := a.runs[len(a.runs)-1]
		isJustDue := next.Started.IsZero() && next.Dropped.IsZero() && now.Sub(next.Tick) < cronline.LateAfter
		if isJustDue && q.waiters[l] == nil && l.positionOf(next.Tick).isBefore(p) {
			lines++
		}
	}
	return lines
}

// wakeFirst notifies the first waiter that needs only a slot, and is not waiting for runs of
// earlier ticks, if a slot is free for it. When that waiter takes its slot, takeSlot wakes the next
// waiter.
func (q *queue) wakeFirst() {
	if q.freeSlots() <= 0 {
		return
	}
	first := slices.IndexFunc(q.order, func(w *waiter) bool { return !w.delayed })
	if first >= 0 && q.hasSlotFor(q.order[first]) {
		notify(q.order[first].line.changed)
	}
}

// slot implements [cronline.Slot]. queue.mu guards its fields.
type slot struct {
	queue             *queue
	line              *line
	started, released bool
}

func (s *slot) Started() { s.decrementOnce(&s.started, &s.queue.starting) }

func (s *slot) Release() {
	s.Started()
	if s.decrementOnce(&s.released, &s.queue.taken) {
		s.line.slots.Add(-1)
		notify(s.line.slotFreed)
	}
}

// decrementOnce decrements one of the queue's counters, and reports true, unless *done says that
// this slot has already done so.
func (s *slot) decrementOnce(done *bool, count *int) bool {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	if *done {
		return false
	}
	*done = true
	*count--
	s.queue.wakeFirst()
	return true
}
