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

// group is the lines that this node serves during one lease of the set's name or, without a name,
// during all of [Set.Serve]. The goroutine that has created it owns lines.
type group struct {
	set     *Set
	lease   setLease
	options []highlander.Option // of the jobs
	values  context.Context     // for the jobs; it is never canceled
	lines   map[string]*line    // by id, until they have stopped
	changed chan struct{}       // receives a value when a line has joined or has been handed over
	failed  chan struct{}       // receives a value when an attempt has not succeeded

	queue  *queue      // of the set
	paused atomic.Bool // as a whole

	mu     sync.Mutex
	pinned int // the number of pinned lines
}

// setLease is the lease of a whole set. Its jobs take ticks only while it is held.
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

// open lets a job take ticks, and returns its scheduler. If join is nil, the job goes on from
// its own last tick.
func (g *group) open(job Job, join *cronline.Join) *cron.Scheduler {
	if l := g.lines[job.ID]; l != nil {
		if l.open(job, join) {
			return l.scheduler
		}
		defer g.queue.announce(l, nil) // once its replacement has posted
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

// isOpen reports whether the job with an id may take ticks, or is handed over.
func (g *group) isOpen(id string) bool {
	l := g.lines[id]
	return l != nil && l.isOpen()
}

// isReadyToRename reports whether the job with an id was served for a line with another id, and has
// become idle.
func (g *group) isReadyToRename(id string) bool {
	l := g.lines[id]
	return l != nil && l.isReadyToRename()
}

// closeAllBut closes the lines of all other jobs, waits until they can take no further tick, and
// returns them by id. A run that has pinned its line continues; any other run is stopped.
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

// end stops all lines with a cause, and waits until no job can take another tick. Runs get their
// time to drain.
//
// It does not wait if the set's lease is lost. A job then starts nothing more, but it may wait
// for a save for longer than the set has to stop.
func (g *group) end(cause error) {
	for _, l := range g.lines {
		l.shutDown(cause)
	}
	defer func() { // not earlier, or a job would start a run that had to wait for these turns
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

// pin keeps placement from moving the set until unpin has been called as often as pin has succeeded.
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
