// Package jobset runs scheduled jobs that come, change and go while the program runs, such as one job for each row
// of a table. Every replica serves the same set:
//
//	invoices := jobset.Wrap(cluster, jobset.Set{ID: "invoice", List: listInvoices, MaxRuns: 8})
//	if err := highlander.Supervise(highlander.OneForOne, invoices).Serve(ctx); err != nil {
//		log.Fatal(err)
//	}
//
// One replica, the holder, lists the jobs and runs them all. The job "42" has the id "invoice/42" in the cluster. A
// [cron.Client] takes that id for one job, and "invoice" to pause, resume or reset all of them.
//
// See docs/go/job-sets.md for the manual.
package jobset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
)

// MaxJobs is the length of the longest list that a set accepts. A longer list counts as an error of [Set.List].
const MaxJobs = engine.MaxListedJobs

// Set describes a set of jobs.
type Set struct {
	// ID names the set in the cluster. Required.
	ID string

	// List returns all jobs, or an error; never only a part of them. Required. The holder calls it when it takes the
	// set over, at the start of each minute, and for [Scheduler.Refresh]. Its context ends after 30 seconds,
	// and calls overlap only if one ignores that.
	//
	// A job is known by its ID, so use a key that never changes and is never given to other work.
	//
	//   - The ticks of a new job, or of a new schedule, count from the last list that did not have it.
	//   - A changed job uses its new fields from its next attempt on, and its new Shutdown with the next holder.
	//   - A job that is no longer listed finishes its run, and is retired. A tick that was queued is missed.
	//   - A job that is invalid, or shares its ID, neither runs nor is retired, and catches up when it is repaired.
	//     For an hour, the same holds for all jobs if several were listed and the list is now empty.
	//   - After an error, the jobs go on as they were last listed. A node that has just taken the set over has no
	//     such list, and leaves the set to another node if List keeps failing.
	//
	// The last two show as errors in the status, and an invalid job does so under its own id.
	List func(ctx context.Context) ([]cron.Job, error)

	// MaxRuns is how many runs may be in progress on one node; no limit if zero. Further runs wait in the order of
	// their ticks, and then of the list. Job.Timeout does not count that wait, but Job.MaxLate does.
	MaxRuns int

	// Logger receives the log records of the set, and of each job that has no Logger; slog.Default if nil.
	Logger *slog.Logger
}

// Scheduler serves one set on one node, as the holder or as a standby. [Wrap] creates it. It is a highlander.Service.
type Scheduler struct {
	set       *engine.Set
	refresher *refresher
	invalid   error // why the arguments of Wrap are invalid; Serve returns it
	isServing atomic.Bool
}

// Wrap returns a Scheduler that runs the jobs of set on one node of the cluster c. It passes opts to highlander.Wrap,
// for the set's singleton; highlander.WithExitOnOverrun also applies to each job. Wrap never fails: if set is not
// valid, Serve returns the error.
func Wrap(c highlander.Cluster, set Set, opts ...highlander.Option) *Scheduler {
	s := &Scheduler{refresher: newRefresher(c, set.ID)}
	if err := set.validateOn(c); err != nil {
		s.invalid = fmt.Errorf("jobset: set %q: %w", set.ID, err)
	}
	s.set = engine.New(c, engine.Config{
		Name:    cmp.Or(set.ID, "?"), // even an invalid set has a singleton
		List:    set.List,
		MaxRuns: set.MaxRuns,
		Logger:  cmp.Or(set.Logger, slog.Default()),
		Options: opts,
	})
	return s
}

func (s Set) validateOn(c highlander.Cluster) error {
	switch err := highlander.ValidateID(s.ID); {
	case err != nil:
		return fmt.Errorf("Set.ID: %w", err)
	case s.List == nil:
		return errors.New("Set.List is nil; a set needs one")
	case s.MaxRuns < 0:
		return fmt.Errorf("Set.MaxRuns is %d; it must not be negative", s.MaxRuns)
	}
	return hooks.NodeOf(c).JobRefusal
}

// Serve waits for the lease of the set's id, and runs the jobs while it has the lease. When ctx ends, each run gets its
// Job.Drain to finish, while the next holder serves the other jobs. Serve returns what [cron.Scheduler.Serve] would.
func (s *Scheduler) Serve(ctx context.Context) error {
	if err := cmp.Or(s.invalid, context.Cause(s.set.Overrun())); err != nil {
		return err
	}
	if s.isServing.Swap(true) {
		return fmt.Errorf("jobset: %v: Serve is already running on this Scheduler", s)
	}
	defer s.isServing.Store(false)

	served := make(chan error, 1)
	go func() { served <- s.set.Serve(ctx) }()
	var err error
	select {
	case err = <-served:
	case <-s.set.Overrun().Done(): // the program must exit at once, and not wait for the other runs
	}
	if err = cmp.Or(context.Cause(s.set.Overrun()), err); err != nil || ctx.Err() == nil {
		return err
	}
	return fmt.Errorf("%w of %v: %w", highlander.ErrShutdown, s, ctx.Err())
}

// Refresh has the holder call [Set.List], and waits until that list is in force. New jobs can then be triggered, and
// unlisted jobs start no further run. Call it after you have committed a change. Any replica may call it, even one
// that does not serve the set, and calls that overlap share their lists.
//
// Refresh returns an error if List fails, but not for an invalid job: see [cron.Job.Validate]. While the set has no
// holder it waits, so give ctx a deadline. After an error, the change still takes effect with the next list.
func (s *Scheduler) Refresh(ctx context.Context) error {
	if s.invalid != nil {
		return s.invalid
	}
	if err := s.refresher.refresh(ctx); err != nil {
		return fmt.Errorf("refresh %v: %w", s, err)
	}
	return nil
}

// ID returns the id of the set.
func (s *Scheduler) ID() string { return s.refresher.id }

// Singleton returns the set's singleton, for its methods Status and Move, and for metrics and health checks. Call
// Serve on the Scheduler, not on the Singleton.
func (s *Scheduler) Singleton() *highlander.Singleton { return s.set.Singleton() }

// String returns the name of the set for logs, as supervisors show it.
func (s *Scheduler) String() string { return fmt.Sprintf("set %q", s.ID()) }
