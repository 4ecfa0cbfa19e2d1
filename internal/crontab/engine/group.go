package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// group has the jobs that this node serves while it holds the crontab's name lease or, if the
// crontab has no name, during all of [Set.Serve]. Only the goroutine that has created the group
// uses the map lines.
type group struct {
	set     *Set
	lease   setLease
	options []highlander.Option // for the singleton of each job
	values  context.Context     // the parent of the jobs' contexts; it is never canceled
	lines   map[string]*line    // by job id; a removed job's entry stays until some time after its scheduler was stopped
	changed chan struct{}       // signaled when an added job has saved its cronline.Join, or a job can change its id
	failed  chan struct{}       // signaled when the nameHolder should repeat the eligibility check
	check   *nodeCheck          // nil unless the crontab has a name and its node has an eligibility check

	queue *queue                         // the same as set.queue
	pause atomic.Pointer[cronline.Pause] // of the whole crontab; never nil

	hasEnded atomic.Bool // bars all jobs at once, because closing thousands of them one by one takes seconds

	mu     sync.Mutex
	pinned int // how many jobs have a run that keeps the crontab from moving: see pin
}

// setLease is the lease of a whole crontab. The crontab's jobs start runs only while this lease is
// held.
type setLease interface {
	hooks.Pinner
	isHeld() bool
}

// noLease is the setLease of a crontab without a name, whose jobs need only their own leases.
type noLease struct{}

func (noLease) Pin() bool    { return true }
func (noLease) Unpin()       {}
func (noLease) isHeld() bool { return true }

func newGroup(ctx context.Context, s *Set, l setLease, options []highlander.Option) *group {
	g := &group{
		set:     s,
		queue:   s.queue,
		lease:   l,
		options: options,
		values:  context.WithoutCancel(ctx),
		lines:   map[string]*line{},
		failed:  make(chan struct{}, 1),
		changed: make(chan struct{}, 1),
	}
	g.pause.Store(new(cronline.Pause))
	return g
}

// open starts serving a job, or updates the job if it is already served, and returns its scheduler.
// For a job that is new in the crontab, join says after which time its ticks are due. If join is
// nil, the job continues from its own last tick.
func (g *group) open(job Job, join *cronline.Join) *cron.Scheduler {
	if l := g.lines[job.ID]; l != nil {
		if l.open(job, join) {
			return l.scheduler
		}
		// The job's scheduler has stopped, and gets replaced below. Remove the old scheduler's
		// announced runs from the queue only after the new scheduler has an announcement. Otherwise
		// another job's late run could start in between, ahead of an earlier tick of this job.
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

// isOpen reports whether the job with the given id may start runs for due ticks, or has stopped
// doing so only in order to change its id.
func (g *group) isOpen(id string) bool {
	l := g.lines[id]
	return l != nil && l.isOpen()
}

// hasOpened reports whether isOpen is true for all jobs.
func (g *group) hasOpened(jobs []Job) bool {
	return !slices.ContainsFunc(jobs, func(job Job) bool { return !g.isOpen(job.ID) })
}

// isReadyToRename reports whether id is the former id of a job whose id was changed by an edit, and
// the job's runs under that id have ended, so that it can now be served under its new id.
func (g *group) isReadyToRename(id string) bool {
	l := g.lines[id]
	return l != nil && l.isReadyToRename()
}

// closeAllBut keeps every job that is not in jobs from starting further runs, and waits until those
// jobs have finished handling their current ticks. It returns them by id, except those that an
// earlier call has returned. An @reboot run of such a job is stopped, and any other run continues
// to its end.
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

// end stops the schedulers of all jobs with cause, and waits until no job can start another run. It
// does not wait for the runs, which may still drain. If the cause is a failed eligibility check,
// running commands are left to finish, however long they take. The runs of a job with Overlap begin
// to drain at its next tick, because no node can start that tick while they keep the job's lease.
// It returns the lines that were open, by id.
//
// If the crontab's lease is lost, end does not wait at all. Waiting is not needed then, because
// line.Enter refuses every job. It could also take too long, because a job may be blocked in a save
// for longer than nameShutdownTime.
func (g *group) end(cause error) map[string]*line {
	g.hasEnded.Store(true)
	closed := map[string]*line{}
	for id, l := range g.lines {
		if l.isOpen() {
			closed[id] = l
		}
		if errors.As(cause, new(hooks.IneligibleError)) && l.slots.Load() > 0 {
			l.shutDownAfterCommands(cause)
		} else {
			l.shutDown(cause)
		}
	}
	// Remove the jobs' announced runs from the queue last. Otherwise a job that has not stopped yet
	// could start a late run that should have waited for them.
	defer func() {
		for _, l := range g.lines {
			g.queue.announce(l, nil)
		}
	}()
	if g.lease.isHeld() {
		for _, l := range g.lines {
			l.awaitLeave()
		}
	}
	return closed
}

// pin keeps placement from moving the crontab to another node, and reports false if a move has been
// requested already. The crontab stays pinned until each successful call has been matched by unpin.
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

func (g *group) isCheckFailing() bool { return g.check != nil && g.check.isFailing() }
