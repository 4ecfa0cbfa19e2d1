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

// turnTimeout is how long others wait for a job that neither starts its run nor posts again, as when
// it cannot get its lease. A job that is served posts at least every ten seconds.
const turnTimeout = 15 * time.Second

// queue has the turns and slots of a set. It outlasts a group, whose runs may still drain when the
// next group begins.
type queue struct {
	maxRuns int // no limit if zero

	mu       sync.Mutex
	posts    map[*line]post // nil stands for the lines that an activation has yet to open
	waiters  map[*line]*waiter
	taken    int // slots that have not been released
	starting int // taken slots whose attempts have not started
	failed   int // attempts that count towards maxRuns until the node has been checked
}

func newQueue(maxRuns int) *queue {
	return &queue{maxRuns: maxRuns, posts: map[*line]post{}, waiters: map[*line]*waiter{}}
}

// waiter is a line that has asked to start a run, and has neither got a slot nor given up.
type waiter struct {
	line   *line
	tick   time.Time
	late   bool  // the first rule applies to tick
	behind *line // whose next post may end the wait under that rule
	heldUp bool  // by that rule

	// place stays when the next tick replaces the tick that waits. Otherwise the last lines of an
	// overloaded crontab would never run.
	place place
}

// post is what a line has last said about its runs.
type post struct {
	turns []cronline.Turn
	at    time.Time
	held  bool // the job has been taking its ticks since then, so turnTimeout does not run out
}

// unknownTurns stands for a job that has not loaded its state, and so may have the earliest tick.
func unknownTurns() []cronline.Turn { return []cronline.Turn{{}} }

// post replaces the turns of a line.
func (q *queue) post(l *line, turns []cronline.Turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.replace(l, turns)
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

// postIfUnknown is like post, but leaves alone what the job itself has posted.
func (q *queue) postIfUnknown(l *line, turns []cronline.Turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.Equal(q.posts[l].turns, unknownTurns()) {
		q.replace(l, turns)
	}
}

// hold keeps the turns of a line valid until its next post. In an outage that the leases survive, the
// job waits for a save and cannot post.
func (q *queue) hold(l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p, ok := q.posts[l]; ok {
		p.held = true
		q.posts[l] = p
	}
}

func (q *queue) replace(l *line, turns []cronline.Turn) {
	if !slices.Equal(q.posts[l].turns, turns) {
		for _, w := range q.waiters {
			if w.heldUp && w.behind == l {
				w.heldUp = false
				notify(w.line.changed)
			}
		}
	}

	q.posts[l] = post{turns: turns, at: time.Now()}
	if len(turns) == 0 {
		delete(q.posts, l)
	}
	q.wakeFirst()
}

// enter returns the waiter of a line that asks to run a tick.
func (q *queue) enter(l *line, tick time.Time) *waiter {
	w := q.waiters[l]
	if w == nil {
		w = &waiter{line: l, place: l.placeOf(tick)}
		q.waiters[l] = w
	}
	if !w.tick.Equal(tick) {
		w.tick, w.late = tick, false
	}
	w.heldUp = false
	return w
}

// wait returns how long a late tick of a line has to wait before the line asks again; zero if it may
// ask for a slot. It notifies the line if the wait may end earlier.
func (q *queue) wait(l *line, tick time.Time) (wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w, now := q.enter(l, tick), time.Now()
	w.late = true

	// It follows only the closest turn before its own, so that a post does not wake all lines.
	var closest time.Time
	for other, p := range q.posts {
		if p.held {
			p.at = now
		}
		for _, turn := range p.turns {
			if other == l || !turn.Tick.Before(tick) || turn.Tick.Before(closest) {
				continue
			}
			end := p.at.Add(turnTimeout)
			if !turn.Started.IsZero() {
				end = turn.Started.Add(tick.Sub(turn.Tick))
			}
			if end.After(now) {
				wait, closest = end.Sub(now), turn.Tick
				w.heldUp, w.behind = true, other
			}
		}
	}
	return wait
}

// postRunsElsewhere posts the runs that still drain for an earlier holder. Their jobs cannot do that
// here before they have their leases.
func (g *group) postRunsElsewhere(report highlander.Report) {
	for _, id := range report.IDs {
		l := g.lines[id.ID]
		if l == nil {
			continue
		}

		status, _ := cron.DecodeStatus(id.Checkpoint) // without a state it has no runs
		var turns []cronline.Turn
		for _, run := range goingRuns(id, status) {
			if run.Node == id.Holder.Node { // otherwise its node has lost the job, which may rerun it
				turns = append(turns, cronline.Turn{Tick: run.Tick, Started: run.Started})
			}
		}
		if len(turns) > 0 {
			g.queue.postIfUnknown(l, turns)
		}
	}
}
