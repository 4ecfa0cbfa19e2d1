// Package cron runs scheduled jobs on one node of a cluster. Every replica serves the same job:
//
//	cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "30 2 * * *", Zone: berlin, Run: report}).Serve(ctx)
//
// A job is an ordinary singleton. Its holder saves each tick in the id's checkpoint, waits until
// the cluster has confirmed that, starts the run, and saves the result. So where a server keeps the
// leases, a tick starts at most once, as long as only one primary accepts writes. A tick that did
// not run or finish is recorded.
//
// In an embedded cluster, each side of a netsplit runs the job by itself. Unless the nodes have state
// folders, the record is lost when all of them stop, and the job begins anew, without catching up.
//
// The package reads the clock only through package time, so a month of ticks takes a moment with
// testing/synctest and package highlandertest. See docs/go/jobs.md for the manual.
package cron

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// Defaults for fields of Job that are zero.
const (
	DefaultDrain      = 20 * time.Second
	DefaultRetryDelay = 10 * time.Second
)

// Job describes a scheduled job.
type Job struct {
	// ID is the uniqueness key, as highlander.ChildSpec.ID. Required.
	ID string

	// Schedule says when the job is due, in a form that Parse accepts, such as "30 2 * * *".
	// Either Schedule or Custom is required. With "@reboot", the job runs whenever a node takes it over.
	Schedule string

	// Custom is a schedule of your own or of another library. If it has a String method, the
	// status shows that.
	Custom Schedule

	// Zone is the time zone of the schedule; UTC if nil.
	Zone *time.Location

	// Run does the work of one tick. Required. TickOf(ctx) is its planned time, and
	// highlander.FromContext(ctx) has the fencing token. Run must return soon after ctx ends; it
	// then counts as timed out or interrupted, whatever it returns. The lease's Save and Load use
	// a checkpoint of the job's own, which is the place for a cursor.
	//
	// After three ticks in a row have failed on one host, the job moves to another node, if one waits.
	Run func(ctx context.Context) error

	// MaxLate is how late a run may start, as after an outage; a later tick is recorded as missed.
	// No limit if zero.
	MaxLate time.Duration

	// Timeout is how long an attempt may take before it is told to stop, with the cause
	// ErrTimeout. No limit if zero.
	Timeout time.Duration

	// Drain is how long a run may go on after a shutdown or an operator's move before it is told to
	// stop. The lease is renewed meanwhile. DefaultDrain if zero, no time if negative. Placement
	// never stops a run.
	Drain time.Duration

	// Shutdown is how long a run may take to return once it was told to stop;
	// highlander.DefaultShutdown if zero. See highlander.ChildSpec.Shutdown.
	Shutdown time.Duration

	// Retries is how often a run that failed or timed out is tried again. The first pause is
	// RetryDelay (DefaultRetryDelay if zero), and each further one is twice as long, up to an hour.
	// Retries go on after a take-over, and end when the next tick is due.
	Retries    int
	RetryDelay time.Duration

	// Rerun starts an interrupted run again, up to three times. Set it only for an idempotent job:
	// its tick then starts more than once.
	Rerun bool

	// Overlap starts a tick while earlier runs are still going, up to ten at once, so Run is called
	// concurrently. Without it, such a tick is skipped.
	Overlap bool

	// Logger gets the lines about ticks and runs, and those of the singleton unless
	// highlander.WithLogger is given; slog.Default if nil.
	Logger *slog.Logger
}

var (
	// ErrTimeout is the cause with which a run is told to stop after Job.Timeout. It matches
	// [context.DeadlineExceeded], and every other cause matches [context.Canceled].
	ErrTimeout error = timeoutError{}

	// ErrInterrupted, if the error of Job.Run matches it, has the run recorded as interrupted
	// instead of failed.
	ErrInterrupted = errors.New("the run was interrupted")
)

// timeoutError stands in for context.DeadlineExceeded where a library, such as net/http, returns the
// cause of a context instead of its error.
type timeoutError struct{}

func (timeoutError) Error() string        { return "cron: the run has timed out" }
func (timeoutError) Is(target error) bool { return target == context.DeadlineExceeded }
func (timeoutError) Timeout() bool        { return true }

// TickOf returns the planned time of a run in the job's zone, given its context. For a run that was
// triggered by hand, that is the time of the trigger. Outside of a run it is zero.
func TickOf(ctx context.Context) time.Time {
	return cronline.AttemptOf(ctx).Tick
}

// Scheduler is the wrapper around a job on one node. It is a highlander.Service.
type Scheduler struct {
	id           string
	singleton    *highlander.Singleton
	plan         *plan
	reportSender *reportSender
	invalid      error // what is wrong with the arguments of Wrap
}

// Wrap returns a Scheduler that runs job on one node of the cluster c. The options are those of
// the job's singleton. Wrap never fails: if job is not valid, Serve returns the error.
func Wrap(c highlander.Cluster, job Job, opts ...highlander.Option) *Scheduler {
	s := &Scheduler{id: job.ID}
	spec := highlander.ChildSpec{ID: job.ID}
	if s.plan, s.invalid = newPlan(job); s.invalid == nil {
		s.reportSender = newReportSender(c, job.ID)
		service := &service{cluster: c, reportSender: s.reportSender}
		service.latest.Store(s.plan)
		spec.Service, spec.Shutdown = hooks.JobService{Job: service}, s.plan.Shutdown
		defaults := []highlander.Option{highlander.WithLogger(s.plan.Logger), highlander.WithBackoff(retry.MaxChildBackoff)}
		opts = append(defaults, opts...)
	}
	s.singleton = highlander.Wrap(c, spec, opts...)
	return s
}

// Serve waits for the lease of the job's id, and runs the job at its ticks while it has the lease.
// When ctx ends, a run that is going gets Job.Drain to finish. A run that fails does not end Serve.
// The errors are those of highlander.Singleton.Serve.
func (s *Scheduler) Serve(ctx context.Context) error {
	if s.invalid != nil {
		return s.invalid
	}
	s.plan.logSchedule()

	// A crontab stops its jobs when it loses its lease, which is when they have reports to deliver.
	var delivering sync.WaitGroup
	defer delivering.Wait()
	senderCtx, stopSender := context.WithCancel(lineOf(ctx).Lifetime())
	served := make(chan struct{})
	defer close(served)
	delivering.Go(func() {
		defer stopSender()
		s.reportSender.run(senderCtx, served)
	})

	err := s.singleton.Serve(ctx)
	if ctx.Err() == nil {
		stopSender()
	}
	return err
}

// ID returns the id of the job.
func (s *Scheduler) ID() string { return s.id }

// Singleton returns the job's singleton, for its Status, Move, metrics and health checks. Call
// Serve on the Scheduler, not on the Singleton.
func (s *Scheduler) Singleton() *highlander.Singleton { return s.singleton }

// String returns the name of the job for logs, as supervisors show it.
func (s *Scheduler) String() string { return fmt.Sprintf("job %q", s.id) }

// plan is a valid Job with its defaults filled in. It does not change.
type plan struct {
	Job
	schedule Schedule
	kind     cronline.Kind // of the schedule
	text     string        // of the schedule
	digest   string        // of text and Zone
}

func newPlan(job Job) (*plan, error) {
	if err := highlander.ValidateID(job.ID); err != nil {
		return nil, fmt.Errorf("cron: Job.ID: %w", err)
	}
	p := &plan{Job: job}
	p.Zone = cmp.Or(job.Zone, time.UTC)
	if err := cmp.Or(job.validate(), p.setSchedule()); err != nil {
		return nil, fmt.Errorf("cron: job %q: %w", job.ID, err)
	}

	p.Drain = min(max(cmp.Or(job.Drain, DefaultDrain), 0), hooks.LongestDuration)
	p.Shutdown = min(cmp.Or(job.Shutdown, highlander.DefaultShutdown), hooks.LongestDuration)
	p.RetryDelay = cmp.Or(job.RetryDelay, DefaultRetryDelay)
	p.Logger = async.Logger(cmp.Or(job.Logger, slog.Default()))
	return p, nil
}

func (j Job) validate() error {
	switch {
	case j.Run == nil:
		return errors.New("Job.Run is nil; a job needs one")
	case j.Schedule != "" && j.Custom != nil:
		return errors.New("Job.Schedule and Job.Custom are both set; only one is allowed")
	}
	return cmp.Or(
		notNegative("Job.MaxLate", j.MaxLate),
		notNegative("Job.Timeout", j.Timeout),
		notNegative("Job.Shutdown", j.Shutdown),
		notNegative("Job.Retries", j.Retries),
		notNegative("Job.RetryDelay", j.RetryDelay),
	)
}

func notNegative[T int | time.Duration](field string, value T) error {
	if value < 0 {
		return fmt.Errorf("%s is %v; it must not be negative", field, value)
	}
	return nil
}

func (p *plan) setSchedule() (err error) {
	switch custom := p.Custom.(type) {
	case nil:
		p.text = strings.Join(strings.Fields(p.Schedule), " ")
		p.schedule, err = Parse(p.Schedule, p.Zone)
	case fmt.Stringer:
		p.text = custom.String()
		p.schedule = inZone{p.Custom, p.Zone}
	default:
		p.text = "custom"
		p.schedule = inZone{p.Custom, p.Zone}
	}
	p.kind = cronline.KindOf(p.schedule)
	p.digest = digest(p.text, p.Zone.String())
	return err
}

func (p *plan) logSchedule() {
	next := "never"
	if tick := nextTick(p.schedule, wallClock()); !tick.IsZero() {
		next = tick.In(p.Zone).Format(time.RFC3339)
	} else if p.kind.RunsAtTakeOver {
		next = "whenever this node takes the job over"
	}
	p.Logger.Info("job scheduled", "id", p.ID, "schedule", p.text, "zone", p.Zone.String(), "next", next)
}

// inZone asks a custom schedule in the job's zone, as many go by the zone of their argument.
type inZone struct {
	schedule Schedule
	zone     *time.Location
}

func (z inZone) Next(after time.Time) time.Time { return z.schedule.Next(after.In(z.zone)) }

// digest returns eight hexadecimal digits that stand for parts. Stored states and the ids of
// crontab entries depend on it, so it must never change.
func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:4])
}
