// Package engine serves the jobs of a crontab as one set, which can be replaced while it is served.
//
// In a set without a name, each job is an independent singleton. A named set also has a lease and a
// checkpoint of its own, with the crontab's name as the id. The node that holds this name lease
// serves all jobs, under the ids NAME/ID. A version is the list of jobs in one copy of the crontab;
// the active version is the version that the holder of the name lease serves.
//
// The sets of package jobset are named sets whose jobs come from Config.List, and not from a crontab: see listHolder.
//
// See docs/design/life-of-a-tick.md for the queue of runs, and for how one version replaces
// another.
package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/async"
	"highlander/internal/hooks"
)

// Config has the settings with which a [Set] serves the jobs of one crontab.
type Config struct {
	Name   string // the id of the whole crontab in the cluster; may be empty
	Logger *slog.Logger

	// MaxRuns is how many runs may be in progress at once on this node, not counting @reboot jobs.
	// No limit if zero.
	MaxRuns int

	// Options configure the singleton that holds the crontab's name lease or, if the crontab has no
	// name, the singleton of each job. The holder of a named crontab also runs the eligibility check
	// before each attempt and after a failed one: see nodeCheck.
	Options []highlander.Option

	// List, if set, returns the jobs, in place of [Set.Update]. It needs a Name.
	List func(context.Context) ([]cron.Job, error)

	// OnChange, if set, is called with the singletons and schedulers that this node should monitor,
	// at the start and whenever they change. Calls do not overlap.
	OnChange func([]*highlander.Singleton, []*cron.Scheduler)
}

// Set serves the jobs of one crontab on one node.
type Set struct {
	Config
	cluster   highlander.Cluster
	setHint   func(hooks.Hint)      // publishes this node's [hooks.CrontabCopy]
	singleton *highlander.Singleton // holds the crontab's name lease; nil if the crontab has no name
	queue     *queue

	// Serve initializes these fields.
	lifetime context.Context
	fail     context.CancelCauseFunc // ends Serve with the error of a job
	serving  sync.WaitGroup          // counts the running Serve calls of all jobs

	overrun     context.Context
	noteOverrun context.CancelCauseFunc
	longestStop atomic.Int64 // a time.Duration: the longest Drain and Shutdown of any listed job so far

	// handedOverAt is when the crontab last left this node because of a disk error. Only the goroutine of the
	// nameHolder uses it.
	handedOverAt time.Time

	updated chan struct{} // signaled when jobs has changed
	mu      sync.Mutex
	jobs    []Job // the jobs of the last Update, with ids from JobID; replaced as a whole, never modified

	faults    hooks.CopyFaults // guarded by mu
	reloadErr error            // guarded by mu
	reloaded  chan struct{}    // signaled when reloadErr was set

	monitoring sync.Mutex
	monitored  map[string]bool // the ids of the jobs in the last call of OnChange
}

// New returns a Set without jobs. Call [Set.Update] before [Set.Serve], because a named crontab
// deletes from the cluster the records of all jobs that it does not have.
func New(c highlander.Cluster, cfg Config) *Set {
	s := &Set{Config: cfg, cluster: c, updated: make(chan struct{}, 1), reloaded: make(chan struct{}, 1)}
	s.queue = newQueue(cfg.MaxRuns, cfg.List != nil)
	s.overrun, s.noteOverrun = context.WithCancelCause(context.Background())
	s.Logger = async.Logger(cfg.Logger)
	if s.List == nil {
		s.setHint = hooks.NodeOf(c).NewHintPart()
	}
	if s.Name != "" {
		s.singleton = s.wrapName()
	}
	return s
}

// JobID returns the id that a job has in the cluster: NAME/ID, or just id if the crontab has no
// name.
func JobID(name, id string) string {
	if name == "" {
		return id
	}
	return name + "/" + id
}

// Update replaces the jobs of the crontab. A named crontab may have up to [MaxNamedJobs]. Jobs that
// keep their ids continue with their new settings. Removed jobs start no more runs. Their runs in
// progress continue to the end, except for @reboot runs, which are stopped. Update does not wait
// for that. Calls must not overlap.
func (s *Set) Update(jobs []Job) {
	jobs = slices.Clone(jobs)
	for i := range jobs {
		jobs[i] = jobs[i].inSet(s.Name)
		jobs[i].index = i
		jobs[i].Logger = s.Logger
	}

	s.mu.Lock()
	s.jobs = jobs
	s.publishCopy()
	s.mu.Unlock()

	if s.Name != "" {
		s.monitor(jobs)
	}
	notify(s.updated)
}

// SetReloadError records why this node could not reload its crontab; nil clears the error. While
// this node holds the crontab's name lease, the status shows the error. Otherwise it shows only a
// warning that this node's copy is bad.
func (s *Set) SetReloadError(err error) {
	if err != nil {
		err = fmt.Errorf("the crontab was not reloaded, and the old one is still running: %w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.reloadErr = err
	s.publishCopy()
	notify(s.reloaded)
}

// SetFaults publishes the faults of this node's copy.
func (s *Set) SetFaults(faults hooks.CopyFaults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = faults
	s.publishCopy()
}

func (s *Set) reloadError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloadErr
}

// monitor calls OnChange for a named crontab, if the ids of its jobs have changed. The schedulers
// that it passes are never served. They exist so that a standby, which serves no jobs, can also
// export the jobs' metrics and status.
func (s *Set) monitor(jobs []Job) {
	s.monitoring.Lock()
	defer s.monitoring.Unlock()
	ids := idsOf(jobs)
	if s.OnChange == nil || s.monitored != nil && maps.Equal(ids, s.monitored) {
		return
	}

	s.monitored = ids
	schedulers := make([]*cron.Scheduler, len(jobs))
	for i, job := range jobs {
		schedulers[i] = cron.Wrap(s.cluster, job.Job)
	}
	s.OnChange([]*highlander.Singleton{s.singleton}, schedulers)
}

// version returns the jobs of the last Update.
func (s *Set) version() []Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.jobs
}

// Serve serves the jobs until ctx ends, and returns nil when their runs have ended. It returns an
// error if the singleton of the crontab's name lease, or of any job, fails permanently. Calls
// must not overlap.
func (s *Set) Serve(ctx context.Context) error {
	s.lifetime, s.fail = context.WithCancelCause(ctx)
	defer s.serving.Wait()
	defer s.fail(nil)

	if s.singleton != nil {
		s.failUnlessShutDown(s.singleton.Serve(s.lifetime))
	} else {
		s.serveUnnamed(s.lifetime)
	}
	if cause := context.Cause(s.lifetime); cause != context.Cause(ctx) {
		return cause
	}
	return nil
}

// Singleton returns the singleton that holds the name lease, or nil if the set has no name.
func (s *Set) Singleton() *highlander.Singleton { return s.singleton }

// Overrun returns a context that ends with the first highlander.ErrOverrun of a job as its cause, even during a
// shutdown. Serve returns only after the other runs have drained.
func (s *Set) Overrun() context.Context { return s.overrun }

// ordersLateRuns reports whether a late run waits for the runs of earlier ticks. The jobs of a crontab without a name
// may run on different nodes, so this node cannot order them, and listed jobs do not depend on each other.
func (s *Set) ordersLateRuns() bool { return s.Name != "" && s.List == nil }

// noun returns what the log calls s.
func (s *Set) noun() string {
	if s.List != nil {
		return "set"
	}
	return "crontab"
}

func (s *Set) failUnlessShutDown(err error) {
	if errors.Is(err, highlander.ErrOverrun) {
		s.noteOverrun(err)
	}
	if !errors.Is(err, highlander.ErrShutdown) {
		s.fail(err)
	}
}

// serveUnnamed serves the jobs of a crontab without a name, and applies each Update, until ctx
// ends.
func (s *Set) serveUnnamed(ctx context.Context) {
	g := newGroup(ctx, s, noLease{}, s.Options)
	defer g.end(nil)

	for {
		clearNotification(s.updated)
		jobs := s.version()
		g.closeAllBut(jobs)
		var singletons []*highlander.Singleton
		var schedulers []*cron.Scheduler
		for _, job := range jobs {
			scheduler := g.open(job, nil)
			singletons = append(singletons, scheduler.Singleton())
			schedulers = append(schedulers, scheduler)
		}
		if s.OnChange != nil {
			s.OnChange(singletons, schedulers)
		}

		select {
		case <-s.updated:
		case <-ctx.Done():
			return
		}
	}
}

// notify signals a channel that has a buffer of one. It does nothing if a signal is already
// pending.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// clearNotification discards the pending signal of notify, if there is one.
func clearNotification(c <-chan struct{}) {
	select {
	case <-c:
	default:
	}
}
