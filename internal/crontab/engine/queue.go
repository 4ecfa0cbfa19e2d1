package engine

import (
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// Two rules decide which run of a crontab starts next on this node. A run is late if it is overdue
// by cronline.LateAfter, and the first rule applies only to a named crontab.
//
//  1. A late run waits for each run of an earlier tick, until that run has ended or has run for as
//     long as the two ticks are apart. This keeps the order of the schedule after an outage.
//  2. Every run then needs a slot. Slots are given in the order of the ticks, and for the same tick
//     in the order of the lines: see queue_slots.go.
//
// A job that waits has not saved its tick as handled, so after a crash the next holder finds the
// tick still due.

// announcementTimeout is how long late runs wait for another job's run of an earlier tick that has
// not started, counted from that job's last call of Line.Announce. It expires only for a job that
// has stopped announcing, for example because it cannot get its lease. A job that is being served
// repeats its announcement at least every ten seconds.
const announcementTimeout = 15 * time.Second

// queue orders the runs of a crontab on this node. It belongs to the Set, and so outlasts each
// lease of the crontab's name. When this node gets that lease again, runs from its previous lease
// may still be draining, and must still count towards maxRuns.
type queue struct {
	maxRuns int // no limit if zero

	// ofFunctions is true for the queue of a set. Its jobs do not depend on each other, so they wait only for slots.
	// The queue then keeps no announcements, and its work for a run does not grow with the number of jobs.
	ofFunctions bool

	mu            sync.Mutex
	announcements map[*line]announcement // the key nil stands for the jobs that nameHolder.activate is about to serve
	waiters       map[*line]*waiter
	order         []*waiter // the values of waiters, sorted by position
	taken         int       // how many slots (permissions to make an attempt) are in use
	starting      int       // how many of those attempts have not started their commands yet
}

func newQueue(maxRuns int, ofFunctions bool) *queue {
	return &queue{maxRuns: maxRuns, ofFunctions: ofFunctions, announcements: map[*line]announcement{}, waiters: map[*line]*waiter{}}
}

// waiter is a job that has asked to start a run, and is waiting for other jobs' runs of earlier
// ticks or for a slot.
type waiter struct {
	line      *line
	tick      time.Time
	late      bool  // the run is overdue, so it has to wait for the runs of earlier ticks
	delayedBy *line // while delayed is true, the job whose run this job waits for
	delayed   bool  // the job is waiting for a run of an earlier tick, and not yet for a slot

	// position is kept when a newer tick replaces the waiting tick. Otherwise the job would move to
	// the back of the queue at each tick, and the jobs at the end of an overloaded crontab would
	// never run.
	position position
}

// announcement has what a job last passed to Line.Announce, which is its runs in progress and its
// next run, and the time of that call.
type announcement struct {
	runs      []cronline.AnnouncedRun
	at        time.Time
	keptValid bool // the announcement does not expire: see queue.keepValid
}

// unknownRuns returns the announcement for a job that has not loaded its state yet. Such a job may
// have the earliest tick, so the announcement has the zero tick, which delays all late runs.
func unknownRuns() []cronline.AnnouncedRun { return []cronline.AnnouncedRun{{}} }

// announce records the current and next runs of the job l, for which late runs of other jobs may
// have to wait. It replaces the previous record of l; nil removes it.
func (q *queue) announce(l *line, runs []cronline.AnnouncedRun) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.replace(l, runs)
}

// leave removes the job l from the jobs that wait to start a run, if it is among them.
func (q *queue) leave(l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w := q.waiters[l]; w != nil {
		q.remove(w)
		q.wakeFirst()
	}
}

// remove takes w out of the queue. The caller must hold q.mu.
func (q *queue) remove(w *waiter) {
	delete(q.waiters, w.line)
	i := q.firstAt(w.position)
	i += slices.Index(q.order[i:], w)
	copy(q.order[1:], q.order[:i]) // most waiters leave near the front
	q.order[0], q.order = nil, q.order[1:]
}

// firstAt returns the index in q.order of the first waiter that is not before p.
func (q *queue) firstAt(p position) int {
	i, _ := slices.BinarySearchFunc(q.order, p, func(w *waiter, p position) int { return w.position.compare(p) })
	return i
}

// announceIfUnknown records the current and next runs of the job l, as announce does, but only if
// the queue still has the placeholder from unknownRuns for l.
func (q *queue) announceIfUnknown(l *line, runs []cronline.AnnouncedRun) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.Equal(q.announcements[l].runs, unknownRuns()) {
		q.replace(l, runs)
	}
}

// keepValid keeps the announcement of the job l from timing out until l announces again. It is
// called before the job handles its ticks, because the job may then be blocked in a save throughout
// an outage of the server, and cannot repeat its announcement meanwhile.
func (q *queue) keepValid(l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if a, ok := q.announcements[l]; ok {
		a.keptValid = true
		q.announcements[l] = a
	}
}

// replace implements announce, and wakes the jobs that were waiting for the previous runs of l. The
// caller must hold q.mu.
func (q *queue) replace(l *line, runs []cronline.AnnouncedRun) {
	if q.ofFunctions {
		return
	}
	if !slices.Equal(q.announcements[l].runs, runs) {
		for _, w := range q.waiters {
			if w.delayed && w.delayedBy == l {
				w.delayed = false
				notify(w.line.changed)
			}
		}
	}

	q.announcements[l] = announcement{runs: runs, at: time.Now()}
	if len(runs) == 0 {
		delete(q.announcements, l)
	}
	q.wakeFirst()
}

// waiterFor returns the waiter of the job l, which asks to run tick, and creates it if l is not
// waiting yet. The caller must hold q.mu.
func (q *queue) waiterFor(l *line, tick time.Time) *waiter {
	w := q.waiters[l]
	if w == nil {
		w = &waiter{line: l, position: l.positionOf(tick)}
		q.waiters[l] = w
		q.order = slices.Insert(q.order, q.firstAt(w.position), w)
	}
	if !w.tick.Equal(tick) {
		w.tick, w.late = tick, false
	}
	w.delayed = false
	return w
}

// delayFor returns how long the late run of l for tick has to wait for runs of earlier ticks before
// l asks again. It returns zero if l may ask for a slot. The queue notifies l if the wait may be
// over sooner.
func (q *queue) delayFor(l *line, tick time.Time) (wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w, now := q.waiterFor(l, tick), time.Now()
	w.late = true

	// Of the runs with earlier ticks, wait only for the run with the latest tick, and check the
	// others when l asks again. So a changed announcement wakes only the jobs directly behind it,
	// and not all waiting jobs.
	var closest time.Time
	for other, a := range q.announcements {
		if a.keptValid {
			a.at = now
		}
		for _, run := range a.runs {
			if other == l || !run.Dropped.IsZero() || !run.Tick.Before(tick) || run.Tick.Before(closest) {
				continue
			}
			end := a.at.Add(announcementTimeout)
			if !run.Started.IsZero() {
				end = run.Started.Add(tick.Sub(run.Tick))
			}
			if end.After(now) {
				wait, closest = end.Sub(now), run.Tick
				w.delayed, w.delayedBy = true, other
			}
		}
	}
	return wait
}

// droppedBefore returns the id of another job that has dropped a tick before tick, and has done so after tick, when the
// crontab came back. Of several, it returns the job with the latest such tick. It returns "" if there is none.
func (q *queue) droppedBefore(l *line, tick time.Time) (id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var latest time.Time
	for other, a := range q.announcements {
		for _, run := range a.runs {
			if other != l && run.Tick.Before(tick) && tick.Before(run.Dropped) && run.Tick.After(latest) {
				id, latest = other.scheduler.ID(), run.Tick
			}
		}
	}
	return id
}

// announceRunsElsewhere announces the runs that are still draining on the node that held the
// crontab before, so that late runs on this node wait for them. The jobs on this node cannot
// announce those runs themselves, because they do not get their leases until the runs have ended.
func (g *group) announceRunsElsewhere(report highlander.Report) {
	for _, id := range report.IDs {
		l := g.lines[id.ID]
		if l == nil {
			continue
		}

		status, _ := cron.DecodeStatus(id.Checkpoint) // after an error, status is zero and has no runs
		var runs []cronline.AnnouncedRun
		for _, run := range runsInProgress(id, status) {
			// Only a run on the node that still holds the job's lease is draining. Any other run
			// was cut off with its lease. It may be rerun, so it must not be announced as already
			// started.
			if run.Node == id.Holder.Node {
				runs = append(runs, cronline.AnnouncedRun{Tick: run.Due(), Started: run.Started})
			}
		}
		if len(runs) > 0 {
			g.queue.announceIfUnknown(l, runs)
		}
	}
}
