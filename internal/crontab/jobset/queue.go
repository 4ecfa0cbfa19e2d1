package jobset

import (
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// Two rules decide which run of a set starts next on this node:
//
//  1. A late run waits for each run with an earlier tick: until that has ended, or has run for as long
//     as there is between the two ticks. This keeps the order of the schedule after an outage.
//  2. Every run then needs a slot, and gets it in the order of ticks and lines: see queue_slots.go.
//
// A job that waits has not taken its tick, so the next holder finds the tick still due.

// announcementTimeout is how long others wait for a job that neither starts its run nor posts again, as when
// it cannot get its lease. A job that is served posts at least every ten seconds.
const announcementTimeout = 15 * time.Second

// queue has the turns and slots of a set. It outlasts a group, whose runs may still drain when the
// next group begins.
type queue struct {
	maxRuns int // no limit if zero

	mu            sync.Mutex
	announcements map[*line]announcement // nil stands for the lines that an activation has yet to open
	waiters       map[*line]*waiter
	taken         int // slots that have not been released
	starting      int // taken slots whose attempts have not started
	failed        int // attempts that count towards maxRuns until the node has been checked
}

func newQueue(maxRuns int) *queue {
	return &queue{maxRuns: maxRuns, announcements: map[*line]announcement{}, waiters: map[*line]*waiter{}}
}

// waiter is a line that has asked to start a run, and has neither got a slot nor given up.
type waiter struct {
	line      *line
	tick      time.Time
	late      bool  // the first rule applies to tick
	delayedBy *line // whose next post may end the wait under that rule
	delayed   bool  // by that rule

	// position stays when the next tick replaces the tick that waits. Otherwise the last lines of an
	// overloaded crontab would never run.
	position position
}

// announcement is what a line has last said about its runs.
type announcement struct {
	runs      []cronline.AnnouncedRun
	at        time.Time
	keptValid bool // the job has been taking its ticks since then, so announcementTimeout does not run out
}

// unknownRuns stands for a job that has not loaded its state, and so may have the earliest tick.
func unknownRuns() []cronline.AnnouncedRun { return []cronline.AnnouncedRun{{}} }

// announce replaces the turns of a line.
func (q *queue) announce(l *line, runs []cronline.AnnouncedRun) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.replace(l, runs)
}

// leave gives up the place of a line, if it has one.
func (q *queue) leave(l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiters[l] != nil {
		delete(q.waiters, l)
		q.wakeFirst()
	}
}

// announceIfUnknown is like post, but leaves alone what the job itself has posted.
func (q *queue) announceIfUnknown(l *line, runs []cronline.AnnouncedRun) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.Equal(q.announcements[l].runs, unknownRuns()) {
		q.replace(l, runs)
	}
}

// keepValid keeps the turns of a line valid until its next post. In an outage that the leases survive, the
// job waits for a save and cannot post.
func (q *queue) keepValid(l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if a, ok := q.announcements[l]; ok {
		a.keptValid = true
		q.announcements[l] = a
	}
}

func (q *queue) replace(l *line, runs []cronline.AnnouncedRun) {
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

// waiterFor returns the waiter of a line that asks to run a tick.
func (q *queue) waiterFor(l *line, tick time.Time) *waiter {
	w := q.waiters[l]
	if w == nil {
		w = &waiter{line: l, position: l.positionOf(tick)}
		q.waiters[l] = w
	}
	if !w.tick.Equal(tick) {
		w.tick, w.late = tick, false
	}
	w.delayed = false
	return w
}

// wait returns how long a late tick of a line has to wait before the line asks again; zero if it may
// ask for a slot. It notifies the line if the wait may end earlier.
func (q *queue) delayFor(l *line, tick time.Time) (wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w, now := q.waiterFor(l, tick), time.Now()
	w.late = true

	// It follows only the closest turn before its own, so that a post does not wake all lines.
	var closest time.Time
	for other, a := range q.announcements {
		if a.keptValid {
			a.at = now
		}
		for _, run := range a.runs {
			if other == l || !run.Tick.Before(tick) || run.Tick.Before(closest) {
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

// announceRunsElsewhere posts the runs that still drain for an earlier holder. Their jobs cannot do that
// here before they have their leases.
func (g *group) announceRunsElsewhere(report highlander.Report) {
	for _, id := range report.IDs {
		l := g.lines[id.ID]
		if l == nil {
			continue
		}

		status, _ := cron.DecodeStatus(id.Checkpoint) // without a state it has no runs
		var runs []cronline.AnnouncedRun
		for _, run := range runsInProgress(id, status) {
			if run.Node == id.Holder.Node { // otherwise its node has lost the job, which may rerun it
				runs = append(runs, cronline.AnnouncedRun{Tick: run.Tick, Started: run.Started})
			}
		}
		if len(runs) > 0 {
			g.queue.announceIfUnknown(l, runs)
		}
	}
}
