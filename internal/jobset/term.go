package jobset

import (
	"context"
	"maps"
	"sync"

	"highlander"
	"highlander/cron"
	"highlander/internal/cronline"
	"highlander/internal/lease"
)

// term is the time during which this node serves the jobs: one lease of the name, or all of
// Set.Serve without one. The goroutine that has made it owns lines.
type term struct {
	set     *Set
	tenure  tenure
	options []highlander.Option // of the jobs
	values  context.Context     // for the jobs; it does not end
	lines   map[string]*line    // by id, until they have stopped
	changed chan struct{}       // has an element when a line has joined or has been handed over

	mu     sync.Mutex
	pinned int // lines
}

// tenure is the right to start ticks.
type tenure interface {
	lease.Pinner
	lasts() bool
}

// alone is the tenure of a set without a name.
type alone struct{}

func (alone) Pin() bool   { return true }
func (alone) Unpin()      {}
func (alone) lasts() bool { return true }

func newTerm(ctx context.Context, s *Set, tenure tenure, options []highlander.Option) *term {
	return &term{
		set:     s,
		tenure:  tenure,
		options: options,
		values:  context.WithoutCancel(ctx),
		lines:   map[string]*line{},
		changed: make(chan struct{}, 1),
	}
}

// open lets a job take ticks, and returns its scheduler. If join is nil, the job goes on from
// its own last tick.
func (t *term) open(job Job, join *cronline.Join) *cron.Scheduler {
	if l := t.lines[job.ID]; l != nil && l.open(job, join) {
		return l.scheduler
	}

	ctx, stop := context.WithCancelCause(t.values)
	l := newLine(t, cron.Wrap(t.set.cluster, job.Job, t.options...), stop)
	l.open(job, join)
	t.lines[job.ID] = l
	t.set.serving.Go(func() {
		defer stop(nil)
		t.set.failUnlessShutDown(l.scheduler.Serve(cronline.WithLine[cron.Job](ctx, l)))
	})
	return l.scheduler
}

// isOpen reports whether the job with an id may take ticks.
func (t *term) isOpen(id string) bool {
	l := t.lines[id]
	return l != nil && l.isOpen()
}

// isHandedOver reports whether the job with an id was served for a line with another id, and has
// become idle.
func (t *term) isHandedOver(id string) bool {
	l := t.lines[id]
	return l != nil && l.isHandedOver()
}

// closeAllBut returns when only the given jobs can take another tick, with the ids that it has
// closed. A run that has pinned its line goes on to its end; any other is stopped.
func (t *term) closeAllBut(jobs []Job) (closed []string) {
	kept := idsOf(jobs)
	for id, l := range t.lines {
		if !kept[id] && l.close() {
			closed = append(closed, id)
		}
	}
	for _, id := range closed {
		t.lines[id].awaitLeave()
	}

	maps.DeleteFunc(t.lines, func(id string, l *line) bool { return !kept[id] && l.hasStopped() })
	return closed
}

// end returns when no job can take another tick. Runs get their time to drain. cause is why the term ends.
func (t *term) end(cause error) {
	for _, l := range t.lines {
		l.shutDown(cause)
	}
	for _, l := range t.lines {
		l.awaitLeave()
	}
}

// pin keeps placement from moving the set until each pin has had its unpin.
func (t *term) pin() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pinned == 0 && !t.tenure.Pin() {
		return false
	}
	t.pinned++
	return true
}

func (t *term) unpin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pinned--; t.pinned == 0 {
		t.tenure.Unpin()
	}
}
