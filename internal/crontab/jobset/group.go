package jobset

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// group has the lines that this node serves during one lease of the set's name or, if the set has
// no name, during all of [Set.Serve]. Only the goroutine that has created the group uses the map
// lines.
type group struct {
	set     *Set
	lease   setLease
	options []highlander.Option // for the singleton of each job
	values  context.Context     // the parent of the jobs' contexts; it is never canceled
	lines   map[string]*line    // by id; a line is removed after it has stopped
	changed chan struct{}       // signaled when a job has joined, or has become ready to rename
	failed  chan struct{}       // signaled when an attempt has not succeeded

	queue  *queue      // the same as set.queue
	paused atomic.Bool // the whole crontab is paused

	mu     sync.Mutex
	pinned int // the number of pinned lines
}

// setLease is the lease of a whole set. The set's jobs take ticks only while this lease is held.
type setLease interface {
	hooks.Pinner
	isHeld() bool
}

// noLease is the setLease of a set without a name, whose jobs need only their own leases.
type noLease struct{}

func (noLease) Pin() bool    { return true }
func (noLease) Unpin()       {}
func (noLease) isHeld() bool { return true }

func newGroup(ctx context.Context, s *Set, l setLease, options []highlander.Option) *group {
	return &group{
		set:     s,
		queue:   s.queue,
		lease:   l,
		options: options,
		values:  context.WithoutCancel(ctx),
		lines:   map[string]*line{},
		failed:  make(chan struct{}, 1),
		changed: make(chan struct{}, 1),
	}
}

// open starts serving a job, or updates the job if it is already served, and returns its scheduler.
// join is the starting point of a new job; if it is nil, the job continues from its own last tick.
func (g *group) open(job Job, join *cronline.Join) *cron.Scheduler {
	if l := g.lines[job.ID]; l != nil {
		if l.open(job, join) {
			return l.scheduler
		}
		// Remove the stopped line's announcement only after the new line has made its own, so that
		// no late run starts in between.
		defer g.queue.announce(l, nil)
	}

	ctx, stop := context.WithCancelCause(g.values)
	l := newLine(g, cron.Wrap(g.set.cluster, job.Job, g.options...), stop)
	l.open(job, join)
	g.lines[job.ID] = l
	g.set.serving.Go(func() {
		defer close(l.released)
		defer stop(nil)
		g.set.failUnlessShutDown(l.scheduler.Serve(cronline.WithLine[cron.Job](ctx, l)))
	})
	return l.scheduler
}

// isOpen reports whether the job with the given id may take ticks, or has only stopped taking them
// in order to change its id.
func (g *group) isOpen(id string) bool {
	l := g.lines[id]
	return l != nil && l.isOpen()
}

// isReadyToRename reports whether id is the former id of a renamed line that no longer has a run,
// so that its job can now be served under its new id.
func (g *group) isReadyToRename(id string) bool {
	l := g.lines[id]
	return l != nil && l.isReadyToRename()
}

// closeAllBut closes every line that is not in jobs, waits until those lines can take no further
// tick, and returns them by id. A run that has pinned its line continues. An @reboot run, which
// pins nothing, is stopped.
func (g *group) closeAllBut(jobs []Job) map[string]*line {
	kept, closed := idsOf(jobs), map[string]*line{}
	for id, l := range g.lines {
		if !kept[id] && l.close() {
			closed[id] = l
		}
	}
	for _, l := range closed {
		l.awaitLeave()
	}

	maps.DeleteFunc(g.lines, func(id string, l *line) bool { return !kept[id] && l.hasStopped() })
	return closed
}

// end stops all lines with a cause, and waits until no job can take another tick. It does not wait
// for the runs, which may still drain.
//
// If the set's lease is lost, end does not wait at all. No job can enter its line then, and a job
// may be blocked in a save for longer than the set has to stop.
func (g *group) end(cause error) {
	for _, l := range g.lines {
		l.shutDown(cause)
	}
	// Remove the announcements last. Otherwise a job that has not stopped yet could start a late
	// run that should have waited for them.
	defer func() {
		for _, l := range g.lines {
			g.queue.announce(l, nil)
		}
		g.queue.clearFailures()
	}()
	if !g.lease.isHeld() {
		return
	}
	for _, l := range g.lines {
		l.awaitLeave()
	}
}

// pin keeps placement from moving the set to another node, and reports false if a move has been
// requested already. The set stays pinned until each successful call has been matched by unpin.
func (g *group) pin() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pinned == 0 && !g.lease.Pin() {
		return false
	}
	g.pinned++
	return true
}

func (g *group) unpin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pinned--; g.pinned == 0 {
		g.lease.Unpin()
	}
}
