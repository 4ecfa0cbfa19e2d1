package story

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
)

// Program is what every replica runs. Zero fields have the defaults of the product.
type Program struct {
	Workers []Worker
	Jobs    []Job
	Crontab *Crontab // may be nil
	Set     *Set     // may be nil; not with a Crontab
	Account *Account // may be nil

	Messages  bool // the replicas have --notify, --on-failure and --on-recovery
	Notify    bool // the replicas serve a notify.Service instead
	CallsFail bool // every second call of --notify fails, and each call of a process that is cut off
}

// children returns what the workers and jobs have in common.
func (p Program) children() []Child {
	var children []Child
	for _, w := range p.Workers {
		children = append(children, w.Child)
	}
	for _, j := range p.Jobs {
		children = append(children, j.Child)
	}
	return children
}

// lines returns the lines of the crontab or the set.
func (p Program) lines() []Line {
	switch {
	case p.Crontab != nil:
		return p.Crontab.Lines
	case p.Set != nil:
		return p.Set.Lines
	}
	return nil
}

// Child has the options and the behaviour that apply to both a worker and a job.
type Child struct {
	ID         string
	Shutdown   time.Duration
	Placement  Placement
	Ineligible []Host // where the eligibility check fails; no check if empty
	NeedsMount bool   // of all lines of a crontab or none: its runs fail during an [Unmount], as does its check

	StopTime    time.Duration // how long it takes to return, unless its lease expires first
	IgnoresLoss bool          // after a lost lease, it works on until it is done or its process ends; only on a server
	Checkpoint  bool          // each run loads the checkpoint and saves one
	Fault       Fault
}

func (c Child) shutdown() time.Duration { return cmp.Or(c.Shutdown, highlander.DefaultShutdown) }

func (c Child) checksEligibility() bool { return len(c.Ineligible) > 0 || c.NeedsMount }

// isEligible reports whether a replica passes the check, apart from any [Unmount].
func (c Child) isEligible(r Replica) bool { return !slices.Contains(c.Ineligible, r.Host) }

// Placement has the placement options of a child.
type Placement struct {
	Newest   bool
	Priority map[Host]int // not with Newest
	Preempt  map[Host]time.Duration
	Spread   bool
}

// Worker is a child that runs all the time.
type Worker struct {
	Child
	Restart     highlander.Restart
	MaxRestarts int
	Backoff     time.Duration
	Health      *highlander.HealthCheck // without its Check; nil for none

	// Tree has the strategies of the supervisors around it, the innermost first. Each of them has a
	// sound second child. The worker must be Permanent.
	Tree []highlander.Strategy

	// Revisions gives each replica its version as a revision. Only one worker may have that, and no crontab.
	Revisions bool

	// FaultEnds is how long after the start of each process the Fault is over; never if zero. The rules
	// do not know it, so it is not drawn.
	FaultEnds time.Duration

	// IsMended makes the runs that start in the quiet time sound. Only the settled rule knows it.
	IsMended bool

	// TreeBackoff is its Child.Backoff in the innermost supervisor. It must have no health check.
	TreeBackoff time.Duration
}

func (w Worker) isInTree() bool { return len(w.Tree) > 0 }

// exits reports whether its fault is to return by itself.
func (w Worker) exits() bool { return w.Fault.Symptom == Fails || w.Fault.Symptom == Exits }

func (w Worker) maxRestarts() int {
	return max(0, cmp.Or(w.MaxRestarts, highlander.DefaultMaxRestarts))
}

// exitsTooFast reports whether its fault exceeds the restart intensity.
func (w Worker) exitsTooFast() bool {
	return w.exits() && w.Fault.After*time.Duration(w.maxRestarts()) <= highlander.DefaultWindow
}

// endsItsProcess reports whether its fault makes its Serve return highlander.ErrTooManyRestarts.
func (w Worker) endsItsProcess() bool {
	return w.Backoff == 0 && w.TreeBackoff == 0 && w.exitsTooFast()
}

// Job is a child that runs on a schedule.
type Job struct {
	Child
	Every time.Duration // divides an hour, so that the story begins at a tick
	Takes time.Duration // how long a sound run works

	MaxLate    time.Duration
	Timeout    time.Duration
	Drain      time.Duration
	Retries    int
	RetryDelay time.Duration
	Rerun      bool
}

func (j Job) drain() time.Duration { return max(0, cmp.Or(j.Drain, cron.DefaultDrain)) }

// isScheduled tells a tick of the schedule from a trigger.
func (j Job) isScheduled(tick time.Duration) bool { return tick%j.Every == 0 }

// tickAfter returns the first tick of the schedule after t.
func (j Job) tickAfter(t time.Duration) time.Duration { return t.Truncate(j.Every) + j.Every }

// retryPause returns the pause after a failed attempt. The first attempt is 1.
func (j Job) retryPause(attempt int) time.Duration {
	return cmp.Or(j.RetryDelay, cron.DefaultRetryDelay) << (attempt - 1)
}

// Fault is how and where a child misbehaves. The zero value is a healthy child.
type Fault struct {
	Symptom Symptom
	After   time.Duration // from the start of each run
	Hosts   []Host        // all if empty
	Version Version       // all if zero
}

// on returns the symptom that a child has on a replica.
func (f Fault) on(r Replica) Symptom {
	if len(f.Hosts) > 0 && !slices.Contains(f.Hosts, r.Host) || f.Version != 0 && f.Version != r.Version {
		return Healthy
	}
	return f.Symptom
}

// Symptom is what a faulty child does.
type Symptom string

// The symptoms. A child that hangs still returns when it is told to stop.
const (
	Healthy    Symptom = ""
	Fails      Symptom = "fails"       // it returns an error
	Exits      Symptom = "exits"       // a worker returns nil
	FailsCheck Symptom = "fails-check" // a worker's health check returns an error
	Hangs      Symptom = "hangs"       // a worker's health check blocks; a job's run does not end
)
