// Package jobset serves the jobs of a crontab, which may be replaced while they are served.
//
// Without a name, each job is a singleton of its own, as if it were served by itself.
//
// A named set is deployed as a whole. Its name is a singleton, whose child serves the jobs NAME/ID
// of this node's version. That child returns as soon as none of them can take another tick, so one
// version is active at a time. Runs that are still going keep the leases of their own jobs.
package jobset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/async"
	"highlander/internal/hooks"
)

// Config describes a set.
type Config struct {
	Name   string // may be empty
	Logger *slog.Logger

	// MaxRuns is how many runs may go on at once on this node, apart from those of @reboot. No limit if zero.
	MaxRuns int

	// Options are those of the name's singleton or, without a name, of each job's. The eligibility
	// check of a name also runs after each failed attempt, and the set leaves a node that fails it.
	Options []highlander.Option

	// Hint is told which copy of the crontab this node has. If it is nil, the cluster is told.
	Hint hooks.Hinter

	// OnChange, if set, is called with what there is to monitor on this node, at first and whenever
	// that changes. Calls do not overlap.
	OnChange func([]*highlander.Singleton, []*cron.Scheduler)
}

// Set is the jobs of a crontab on one node.
type Set struct {
	Config
	cluster   highlander.Cluster
	singleton *highlander.Singleton // of the name; nil without one
	queue     *queue

	// Set by Serve.
	lifetime context.Context
	fail     context.CancelCauseFunc // ends Serve with the error of a job
	serving  sync.WaitGroup          // the schedulers of all groups

	handedOverAt time.Time // because of this node's disk; owned by the holder of the name

	updated chan struct{} // has an element when jobs has changed
	mu      sync.Mutex
	jobs    []Job // with the name in their ids; replaced, never changed

	reloadErr error         // guarded by mu
	reloaded  chan struct{} // has an element when reloadErr was set

	monitoring sync.Mutex
	monitored  map[string]bool // the ids of the last call of OnChange
}

// New returns a set without jobs. Call [Set.Update] before [Set.Serve]: a named set retires the
// jobs that it lacks.
func New(c highlander.Cluster, cfg Config) *Set {
	s := &Set{Config: cfg, cluster: c, queue: newQueue(cfg.MaxRuns), updated: make(chan struct{}, 1), reloaded: make(chan struct{}, 1)}
	s.Logger = async.Logger(cfg.Logger)
	if s.Hint == nil {
		s.Hint = hooks.ShareHint(c).NewPart()
	}
	if s.Name != "" {
		s.singleton = s.wrapName()
	}
	return s
}

// JobID returns the id in the cluster of a job of the set with a name, which may be empty.
func JobID(name, id string) string {
	if name == "" {
		return id
	}
	return name + "/" + id
}

// Update replaces the jobs; a named set may have [MaxNamedJobs]. Those that keep their ids go on, with
// their new fields. The others take no more ticks, and end with their last runs. Update does not
// wait for that. Calls must not overlap.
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

// SetReloadError says why the jobs of this node are out of date, or with nil that they are not. Status
// shows the error while this node holds the name of the set, and otherwise a warning.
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

func (s *Set) reloadError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloadErr
}

// monitor calls OnChange for a named set, if its jobs have other ids than before. A standby reports on
// the jobs, too.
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

// Serve serves the jobs until ctx ends, and returns nil when their runs have drained. It returns
// an error if the name or a job cannot be served. Call it once.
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

func (s *Set) failUnlessShutDown(err error) {
	if !errors.Is(err, highlander.ErrShutdown) {
		s.fail(err)
	}
}

// serveUnnamed serves the jobs of each version until ctx ends.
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

// notify puts an element into a channel with room for one.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// clearNotification takes the element of such a channel, if there is one.
func clearNotification(c <-chan struct{}) {
	select {
	case <-c:
	default:
	}
}
