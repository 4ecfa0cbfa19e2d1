package story

import (
	"math"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/connect/servererr"
)

// Never is later than every time in a story. Times are durations since its start.
const Never = time.Duration(math.MaxInt64 / 4)

// epoch is the time at which a bubble of package synctest begins.
var epoch = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

func now() time.Duration { return time.Since(epoch) }

// Span is a period of a story, including both ends. To is [Never] if it has not ended.
type Span struct{ From, To time.Duration }

func (s Span) length() time.Duration { return s.To - s.From }

func (s Span) contains(t time.Duration) bool { return s.From <= t && t <= s.To }

func (s Span) covers(other Span) bool { return s.From <= other.From && other.To <= s.To }

func (s Span) overlaps(other Span) bool { return s.From <= other.To && other.From <= s.To }

func (s Span) extended(d time.Duration) Span { return Span{s.From, s.To + d} }

// Journal is what happened in a story. Each list is in the order of the starts.
type Journal struct {
	Story       Story
	Events      []Span // one for each of Story.Events
	Quiet       Span
	Processes   []*Process
	Runs        []*Run
	Outages     []*Outage
	SwitchOvers []Span // each is an outage too
	Rests       []Rest
	Silences    []Silence
	NodeChanges []NodeChange // in no particular order
	Unmounts    []Unmounted
	Messages    []*Message // of --on-failure and --on-recovery
	Calls       []*Message // of --notify, if they have succeeded
	Warnings    []*Message // the same, for warnings
	Commands    []*Command
	Waits       []*Wait
	Snapshots   []Snapshot // before each event, and at the end
	Sides       []Side
	Sickness    *Sickness // nil unless the story has a [Sicken]
	Heard       []*Heard
	Tables      []*Table // of a [Set]

	// PastTicks has the times at which operators have triggered past ticks. The first of those ticks is an
	// hour before the story, the second two hours, and so on.
	PastTicks []time.Duration
}

// tickOf returns a tick as a time of the story. For a past tick, that is when an operator has asked for it,
// so that the rules treat its run like any triggered run.
func (j *Journal) tickOf(tick time.Time) time.Duration {
	if hours := int(epoch.Sub(tick) / time.Hour); 0 < hours && hours <= len(j.PastTicks) {
		return j.PastTicks[hours-1]
	}
	return tick.Sub(epoch)
}

// RunsOf returns the runs of an id.
func (j *Journal) RunsOf(id string) []*Run {
	return filter(j.Runs, func(r *Run) bool { return r.ID == id })
}

// Process is one life of a replica.
type Process struct {
	Replica
	Span
	Node     string
	Launched time.Duration // when it began to join the cluster; From is when it had joined
	Stopping time.Duration // when it was told to shut down, gave up or was killed; or Never
	Killed   bool
	Unready  []Span // the times in which its revision had no pass

	ProbePassed time.Duration // when its readiness probe found that the server had accepted a write; or Never

	CrontabVersion Version // the last one that it has loaded
	Copies         []Copy  // each state of its crontab file

	// The first Serve that returned by itself, which ends the process.
	GaveUpOn string
	Err      error
}

// serving returns the time in which the process held or waited for its ids.
func (p *Process) serving() Span { return Span{p.From, p.Stopping} }

// Run is one call of a worker's Serve or of a job's Run.
type Run struct {
	Span
	Number     int // its position in Journal.Runs, from 1
	ID         string
	Process    *Process
	Token      uint64
	LeaseSince time.Duration
	Tick       time.Duration // of a job: see [Journal.tickOf]
	PastTick   time.Duration // the tick that an operator has asked for, or zero

	CrontabVersion Version // of a line
	Daemon         Daemon  // of a job

	Ending    Ending
	Told      time.Duration // when its context ended, or Never
	Cause     error         // of its context
	TimeLeft  time.Duration // from Told to the expiry of its lease, or Never
	LeaseLost bool          // by the time it returned

	// Of a worker with a health check.
	LastPassed  time.Duration // zero if no check has passed
	CheckFailed bool          // the last one

	// Of a child with a checkpoint, which holds the Number of the run that has saved it.
	Loaded        int // zero for an empty checkpoint
	Saved         bool
	CheckpointErr error // other than the end of the context or of the lease
}

// Daemon says how the daemon of a run has ended. It is zero if there was none, or if it was killed.
type Daemon struct {
	To        time.Duration
	Cause     error
	LeaseLost bool
}

// Ending says how a run has ended.
type Ending string

// The endings of a run.
const (
	Running  Ending = ""
	Returned Ending = "returned" // nil, by itself
	Failed   Ending = "failed"   // it returned an error by itself
	Stopped  Ending = "stopped"  // it returned nil after it was told to stop
	Killed   Ending = "killed"   // with its process
)

// sharesLease reports whether two runs have the same lease. Their tokens may differ after a netsplit.
func (r *Run) sharesLease(other *Run) bool {
	return r.Process == other.Process && r.LeaseSince == other.LeaseSince
}

func (r *Run) isJob() bool { return r.Tick != 0 }

// outcome returns what should be recorded for an attempt of a job; nothing while it runs.
func (r *Run) outcome() cron.Outcome {
	switch {
	case r.Ending == Running:
		return ""
	case r.Ending == Returned:
		return cron.Succeeded
	case r.Ending == Failed:
		return cron.Failed
	case r.Ending == Stopped && r.Cause == cron.ErrTimeout:
		return cron.TimedOut
	}
	return cron.Interrupted
}

// isFailure reports whether the child is to blame for the end of the run.
func (r *Run) isFailure() bool {
	return r.Ending == Failed || r.Cause == highlander.ErrUnhealthy || r.Cause == cron.ErrTimeout
}

// usesUpRerun reports whether an attempt counts towards maxReruns: it has neither failed, nor stopped for a shutdown or a move.
func (r *Run) usesUpRerun() bool {
	return !r.isFailure() && r.Cause != highlander.ErrShutdown && r.Cause != highlander.ErrMoved
}

// Outage is a time in which processes could not use the server, or their embedded cluster.
type Outage struct {
	Span
	Only  *Process        // nil if it affects all
	Cause servererr.Cause // of a [Block]
}

func (o *Outage) affects(p *Process) bool { return o.Only == nil || o.Only == p }

// Sickness records what a [Sicken] has done. Its cuts are not listed in the journal's Outages.
type Sickness struct {
	Sicken
	Cuts []Span // the times in which the link was down
}

// Rest is the rest that a node in a crowd has stated in one renewal. The node may renew sooner.
type Rest struct {
	Span
	Node string
}

// Silence is a time in which the quorum of an embedded cluster lacks one machine. It ends when that
// machine has had the time to find the others again.
type Silence struct {
	Span
	Machine int
}

// NodeChange is the time in which a node of an embedded cluster joins or ends. Idle nodes count too.
type NodeChange struct {
	Span
	Machine int
}

// Unmounted is a time in which all eligibility checks failed on a host.
type Unmounted struct {
	Span
	Host Host
}

// isUnmounted reports whether a host failed its eligibility checks at some time in a span.
func (j *Journal) isUnmounted(host Host, during Span) bool {
	return slices.ContainsFunc(j.Unmounts, func(u Unmounted) bool { return u.Host == host && u.overlaps(during) })
}

// Command is something that was done to one id. After an error it may have taken effect or not.
type Command struct {
	Span
	Verb   Verb
	ID     string
	Target Host          // Request.To
	Until  time.Duration // the end of a pause, or zero
	Err    error
}

// Wait is the wait of an operator for a triggered run, as with "highlander cron trigger --wait".
type Wait struct {
	Span
	ID     string
	Asked  Span // the call that triggered the run; the wait begins when it returns
	Result cron.Result
	Err    error

	IsForPastTick bool
}

// Heard is one call of a job's OnResult.
type Heard struct {
	cron.Result
	At time.Duration
}

// Snapshot is one result of Inspect.
type Snapshot struct {
	At time.Duration
	highlander.Report
	Err error
}

// Side is what one node reports at the end of a long [Netsplit].
type Side struct {
	Snapshot
	IsCutOff bool
}

// Status returns the status of an id, or the zero value if it is not listed.
func (s Snapshot) Status(id string) highlander.IDStatus {
	for _, status := range s.IDs {
		if status.ID == id {
			return status
		}
	}
	return highlander.IDStatus{}
}

func filter[T any](all []T, keep func(T) bool) []T {
	var kept []T
	for _, v := range all {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}
