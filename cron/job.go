// Package cron runs scheduled jobs on one node of a cluster. Every replica serves the same job:
//
//	report := cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "30 2 * * *", Zone: berlin, Run: writeReport})
//	if err := highlander.Supervise(highlander.OneForOne, report).Serve(ctx); err != nil {
//		log.Fatal(err)
//	}
//
// A tick is a planned time of a job, and a run is the work for one tick. Each call of [Job.Run] is
// an attempt; a run has several attempts only with [Job.Retries] or [Job.Rerun]. The node that has
// the job's lease, and starts the runs, is its holder.
//
// Where a server keeps the leases, a tick starts at most once, unless the server loses confirmed
// writes or two primaries accept writes: see docs/caveats.md. A tick that did not run or finish is
// recorded.
//
// The URL of an embedded cluster that other hosts can reach must have a quorum. With quorum=0, each
// side of a netsplit runs the job by itself. Its nodes keep the record of the ticks in state folders,
// by default in the user's home. In containers, name a folder on a volume, or a restart of all nodes
// loses the record, and with it the job's pause.
//
// The package reads the clock only through package time, so a month of ticks takes a moment with
// testing/synctest and package highlandertest. See docs/go/jobs.md for the manual, and
// docs/design/life-of-a-tick.md for the design.
package cron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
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
	// ID names the job in the cluster, like highlander.ChildSpec.ID. Of all nodes that serve a job
	// with this ID, one runs it. Required.
	ID string

	// Schedule says when the job is due, in a form that Parse accepts, such as "30 2 * * *".
	// Either Schedule or Custom is required. With "@reboot", the job runs whenever a node takes it over.
	Schedule string

	// Custom is a schedule of your own or of another library, in place of Schedule. If it has a
	// String method, [Status.Schedule] shows that string.
	Custom Schedule

	// Zone is the time zone of the schedule; UTC if nil. If only the zone changes, a daily or rarer tick keeps its
	// local date, so no day or month gets two runs, or none. A new Schedule applies from the change on.
	Zone *time.Location

	// Run does the work of one tick. Required. TickOf(ctx) returns the tick, and
	// highlander.FromContext(ctx) returns the lease with its fencing token. Run must return soon
	// after ctx ends; the attempt then counts as timed out or interrupted, whatever Run returns.
	// The lease's Save and Load use a checkpoint that is separate from the job's own state, so Run
	// can keep data there between runs, such as a cursor.
	//
	// After three ticks in a row have failed on one host, the job moves to a standby, if there is
	// one.
	Run func(ctx context.Context) error

	// MaxLate is how long after its tick a run may still start, for example after an outage. A tick
	// that would start later is recorded as missed. No limit if zero.
	MaxLate time.Duration

	// Timeout is how long an attempt may take before its context is canceled with the cause
	// [ErrTimeout]. No limit if zero.
	Timeout time.Duration

	// Drain is how long a run may continue after a shutdown or an operator's move before its
	// context is canceled. The lease is renewed meanwhile. Zero means DefaultDrain, and a negative
	// value cancels the context at once. Automatic moves, such as to a node of higher priority,
	// wait for the run to end, unless the schedule is @reboot.
	Drain time.Duration

	// Shutdown is how long Run may take to return after its context was canceled;
	// highlander.DefaultShutdown if zero. See highlander.ChildSpec.Shutdown.
	//
	// A run that takes longer after its Timeout or [Client.Stop] hangs. The log, the status, OnResult and
	// the liveness probe then report it, and highlander.WithExitOnOverrun ends the process. Until the run
	// returns, the job keeps its lease, and treats the run as still going.
	//
	// A run that takes longer after a lost lease is waited for until another node may start the job.
	// That is at its next tick, at once with Rerun or "@reboot", and otherwise never with Overlap. Serve
	// then returns highlander.ErrOverrun, and the program must exit.
	Shutdown time.Duration

	// Retries is how many times a run that failed or timed out is tried again. The first pause is
	// RetryDelay (DefaultRetryDelay if zero), and each further pause is twice as long, up to an
	// hour. If the job moves to another node, the retries continue there. A failure is final if its
	// retry would not start before the next tick.
	Retries    int
	RetryDelay time.Duration

	// Rerun starts an interrupted run again: after every shutdown or move, and up to three times after
	// a crash, a lost lease or [ErrInterrupted]. Set it only for an idempotent job, because the
	// interrupted attempt may have done some or all of its work.
	Rerun bool

	// Overlap starts a tick while earlier runs are still going, up to ten at once, so Run is called
	// concurrently. Without it, such a tick is skipped.
	Overlap bool

	// OnResult is called with the final result of each run, and with missed and skipped ticks, on the
	// holder that has saved the result. The calls come in order, from another goroutine, so they
	// cannot delay a run. At a shutdown, Serve waits for them for up to five seconds.
	// The result has the job's ID, the error of a failure in Err, and its Tick in the job's Zone.
	//
	// A result is not repeated, so there is no call if the holder dies or loses its server just as
	// it saves the result. An interrupted run can get a second result, if its node later reports how
	// the run really ended. A run that hangs (see Shutdown) is reported at once, and gets a second result
	// if it is retried, or as interrupted if its process is killed.
	OnResult func(Result)

	// Logger receives the log records about ticks and runs; slog.Default if nil. It also receives
	// the records of the job's singleton, unless Wrap is given highlander.WithLogger.
	Logger *slog.Logger
}

var (
	// ErrTimeout is the context.Cause of a run's context after Job.Timeout. It matches
	// [context.DeadlineExceeded], whereas every other cause with which a run's context is canceled
	// matches [context.Canceled].
	ErrTimeout error = timeoutError{}

	// ErrInterrupted can be returned or wrapped by Job.Run, to have the attempt recorded as
	// interrupted instead of failed.
	ErrInterrupted = errors.New("the run was interrupted")
)

// timeoutError is the type of ErrTimeout. It behaves like context.DeadlineExceeded, because some
// libraries, such as net/http, return the cause of a context instead of its Err.
type timeoutError struct{}

func (timeoutError) Error() string        { return "cron: the run has timed out" }
func (timeoutError) Is(target error) bool { return target == context.DeadlineExceeded }
func (timeoutError) Timeout() bool        { return true }

// TickOf returns the planned time of the run whose context is ctx, in the job's zone. For a run
// that [Client.Trigger] has started, it returns the time of the trigger, and for @reboot the time
// at which the run began. For any other context, it returns the zero time. To run a past tick again,
// use [Client.TriggerTick].
func TickOf(ctx context.Context) time.Time {
	return cronline.AttemptOf(ctx).Tick
}

// Scheduler serves one job on one node, as the holder or as a standby. [Wrap] creates it. It is a
// highlander.Service.
type Scheduler struct {
	id           string
	singleton    *highlander.Singleton
	plan         *plan
	reportSender *reportSender
	resultQueue  *async.Queue
	invalid      error // why the job given to Wrap is invalid; Serve returns it
}

// Wrap returns a Scheduler that runs job on one node of the cluster c. It passes opts to
// highlander.Wrap, for the job's singleton. Wrap never fails: if job is not valid, or the URL of an
// embedded cluster lacks its quorum, Serve returns the error.
func Wrap(c highlander.Cluster, job Job, opts ...highlander.Option) *Scheduler {
	s := &Scheduler{id: job.ID}
	spec := highlander.ChildSpec{ID: job.ID}
	if s.plan, s.invalid = newPlanOn(c, job); s.invalid == nil {
		s.reportSender, s.resultQueue = &reportSender{cluster: c, id: job.ID}, newResultQueue(s.plan)
		service := &service{cluster: c, reportSender: s.reportSender, resultQueue: s.resultQueue}
		service.latest.Store(s.plan)
		spec.Service, spec.Shutdown = hooks.JobService{Job: service}, s.plan.Shutdown
		defaults := []highlander.Option{highlander.WithLogger(s.plan.Logger), highlander.WithBackoff(retry.MaxChildBackoff)}
		opts = append(defaults, opts...)
	}
	s.singleton = highlander.Wrap(c, spec, opts...)
	return s
}

// Serve waits for the lease of the job's id, and runs the job at its ticks while it has the lease.
// When ctx ends, a run in progress gets Job.Drain to finish. A run that fails does not end Serve.
// Serve returns an error if the job is not valid, and otherwise what highlander.Singleton.Serve
// returns.
func (s *Scheduler) Serve(ctx context.Context) error {
	if s.invalid != nil {
		return s.invalid
	}
	if lineOf(ctx).Spec().ListedBefore.IsZero() { // a set may have thousands of jobs
		s.plan.logSchedule()
	}

	// In a crontab, the reportSender keeps running after ctx has ended, until this node stops
	// serving the crontab. The crontab cancels ctx when it loses its lease, and that is exactly
	// when its jobs have unsaved results to send to the next holder.
	senderCtx, stopSender := context.WithCancel(lineOf(ctx).Lifetime())
	defer stopSender()
	s.reportSender.begin(senderCtx)
	defer s.reportSender.wait()

	err := s.singleton.Serve(ctx)
	if ctx.Err() == nil {
		stopSender()
	}
	if !errors.Is(err, highlander.ErrOverrun) { // the program must exit at once
		s.resultQueue.Flush(onResultTimeout)
	}
	return err
}

// ID returns the id of the job.
func (s *Scheduler) ID() string { return s.id }

// Singleton returns the job's singleton, for its methods Status and Move, and for metrics and
// health checks. Call Serve on the Scheduler, not on the Singleton.
func (s *Scheduler) Singleton() *highlander.Singleton { return s.singleton }

// String returns the name of the job for logs, as supervisors show it.
func (s *Scheduler) String() string { return fmt.Sprintf("job %q", s.id) }

// plan is a valid Job with its defaults filled in and its schedule parsed. It is immutable.
type plan struct {
	Job
	schedule Schedule
	kind     cronline.Kind // the special rules for a schedule such as @reboot or @every
	text     string        // the schedule as the status and the log show it
	digest   string        // a hash of text and Zone, to detect a changed schedule
}

// newPlanOn is newPlan for a job that the cluster may refuse.
func newPlanOn(c highlander.Cluster, job Job) (*plan, error) {
	if err := hooks.NodeOf(c).JobRefusal; err != nil {
		return nil, fmt.Errorf("cron: job %q: %w", job.ID, err)
	}
	return newPlan(job)
}

func newPlan(job Job) (*plan, error) {
	if err := highlander.ValidateID(job.ID); err != nil {
		return nil, fmt.Errorf("cron: Job.ID: %w", err)
	}
	p := &plan{Job: job}
	p.Zone = cmp.Or(job.Zone, time.UTC)
	if err := cmp.Or(job.validateFields(), p.setSchedule()); err != nil {
		return nil, fmt.Errorf("cron: job %q: %w", job.ID, err)
	}

	p.Drain = min(max(cmp.Or(job.Drain, DefaultDrain), 0), hooks.LongestDuration)
	p.Shutdown = min(cmp.Or(job.Shutdown, highlander.DefaultShutdown), hooks.LongestDuration)
	p.RetryDelay = cmp.Or(job.RetryDelay, DefaultRetryDelay)
	p.Logger = async.Logger(cmp.Or(job.Logger, slog.Default()))
	return p, nil
}

// Validate returns the error that [Scheduler.Serve] would return for an invalid job, or nil. Call it before you store
// a job that a user has entered.
func (j Job) Validate() error {
	_, err := newPlan(j)
	return err
}

func (j Job) validateFields() error {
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
	p.digest = cronline.Digest(p.text, p.Zone.String())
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

// inZone converts the argument of a custom schedule's Next to the job's zone, because many cron
// libraries evaluate a schedule in the zone of that argument.
type inZone struct {
	schedule Schedule
	zone     *time.Location
}

func (z inZone) Next(after time.Time) time.Time { return z.schedule.Next(after.In(z.zone)) }
