package jobset

import (
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// After an outage, many jobs have a late tick at once. A late run waits for each run of the set with
// an earlier tick: until that has ended, or has run for as long as there is between the two ticks.
//
// A job that waits has not taken its tick, so the next holder finds the tick still due.

// turnTimeout is how long others wait for a job that neither starts its run nor posts again, as when
// it cannot get its lease. A job that is served posts at least every ten seconds.
const turnTimeout = 15 * time.Second

// queue has the turns of the lines of a group. The zero value is empty.
type queue struct {
	mu       sync.Mutex
	posts    map[*line]post  // nil stands for the lines that an activation has yet to open
	waitsFor map[*line]*line // whose next post may end the wait of a line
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
	if q.posts == nil {
		q.posts, q.waitsFor = map[*line]post{}, map[*line]*line{}
	}
	if !slices.Equal(q.posts[l].turns, turns) {
		for waiting, other := range q.waitsFor {
			if other == l {
				delete(q.waitsFor, waiting)
				notify(waiting.changed)
			}
		}
	}

	q.posts[l] = post{turns: turns, at: time.Now()}
	if len(turns) == 0 {
		delete(q.posts, l)
	}
}

// wait returns how long a late tick of a line has to wait before the line asks again; zero if its run
// may start. It notifies the line if the wait may end earlier.
func (q *queue) wait(l *line, tick time.Time) (wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.waitsFor, l)

	// It follows only the closest turn before its own, so that a post does not wake all lines.
	var closest time.Time
	for other, p := range q.posts {
		if p.held {
			p.at = time.Now()
		}
		for _, turn := range p.turns {
			end := p.at.Add(turnTimeout)
			if !turn.Started.IsZero() {
				end = turn.Started.Add(tick.Sub(turn.Tick))
			}
			left := time.Until(end)
			isAhead := other != l && turn.Tick.Before(tick) && left > 0
			if isAhead && !turn.Tick.Before(closest) {
				wait, closest, q.waitsFor[l] = left, turn.Tick, other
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
