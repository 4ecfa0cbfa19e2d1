package cron

import (
	"errors"
	"time"

	"highlander/internal/crontab/cronline"
)

// MaxResults is the length of the longest Status.Results.
const MaxResults = 10

// Outcome says what became of a tick. Later releases may add values.
type Outcome string

// The outcomes of a tick.
const (
	Succeeded   Outcome = "succeeded"   // Run returned nil
	Failed      Outcome = "failed"      // Run returned an error or panicked
	TimedOut    Outcome = "timed-out"   // the run was stopped after Job.Timeout
	Interrupted Outcome = "interrupted" // the node died, lost the lease, or stopped the run after Job.Drain or Client.Stop
	Missed      Outcome = "missed"      // no node could start the tick in time
	Skipped     Outcome = "skipped"     // the previous run was still going
)

// IsFailure reports whether the outcome is that of a run which did not succeed.
func (o Outcome) IsFailure() bool { return o == Failed || o == TimedOut || o == Interrupted }

// Result is one run, or a series of ticks that did not run.
type Result struct {
	Tick    time.Time `json:"tick"`              // the planned time; of a series, the first one
	Ticks   int64     `json:"ticks"`             // the length of a series; 1 for a run
	Outcome Outcome   `json:"outcome,omitempty"` // empty while the run is going
	Manual  bool      `json:"manual,omitempty"`  // it was triggered by hand

	// These describe the last attempt of a run. A long Node or Error is shortened. Duration is
	// zero if the node died. A missed tick has an Error if it was queued.
	Node     string        `json:"node,omitempty"`
	Started  time.Time     `json:"started,omitzero"`
	Duration time.Duration `json:"duration_ns,omitempty"`
	Attempts int           `json:"attempts,omitempty"`
	Error    string        `json:"error,omitempty"`

	// Output has the last lines of a command of "highlander cron", for the oldest run that is going, or
	// else for a last run that an operator has stopped. For a failed run, see highlander.Failure.
	Output string `json:"output,omitempty"`

	// Background is empty unless a command has left processes behind. The other fields describe the
	// command itself.
	Background Background `json:"background,omitempty"`

	// Acknowledged says that an operator has dealt with this failure: see [Client.Reset].
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// Background says what became of the processes that a command of "highlander cron" has left behind.
type Background string

// The states of background processes.
const (
	BackgroundRunning Background = "running"
	BackgroundEnded   Background = "ended"   // by themselves
	BackgroundStopped Background = "stopped" // with the lease, after the time-out, or by an operator
)

// Counts accounts for the ticks of a job since its first deploy. Each tick up to Status.Last and
// each trigger is counted under one outcome or under Paused, except for the runs that are open:
// Status.Running and Status.Earlier.
type Counts struct {
	Succeeded   int64 `json:"succeeded"`
	Failed      int64 `json:"failed"`
	TimedOut    int64 `json:"timed_out"`
	Interrupted int64 `json:"interrupted"`
	Missed      int64 `json:"missed"`
	Skipped     int64 `json:"skipped"`
	Paused      int64 `json:"paused"` // counted when the job is resumed

	// Triggered is how many of the above were triggers, not ticks of the schedule.
	Triggered int64 `json:"triggered"`
}

// Ticks returns how many ticks of the schedule are counted.
func (c Counts) Ticks() int64 {
	return c.Succeeded + c.Failed + c.TimedOut + c.Interrupted + c.Missed + c.Skipped + c.Paused - c.Triggered
}

// Status is a job as its last holder has saved it. Its times are in UTC.
type Status struct {
	Schedule string `json:"schedule"` // shortened if it is long
	Zone     string `json:"zone"`
	Paused   bool   `json:"paused"`
	Crontab  string `json:"crontab,omitempty"` // the name of the crontab that serves the job, if it has one

	// Line and Command say which line of a crontab "highlander cron" runs as this job. Command is
	// shortened and without passwords, and empty with --private-output.
	Line    int    `json:"line,omitempty"`
	Command string `json:"command,omitempty"`

	// PausedByCrontab says that Paused is set only because the whole crontab is paused.
	PausedByCrontab bool `json:"paused_by_crontab,omitempty"`

	// PausedAt and ResumedAt are when the job itself was last paused and resumed, and the other two
	// when it last saw that happen to its crontab. Holders of releases up to 0.3 do not update them.
	PausedAt         time.Time `json:"paused_at,omitzero"`
	ResumedAt        time.Time `json:"resumed_at,omitzero"`
	CrontabPausedAt  time.Time `json:"crontab_paused_at,omitzero"`
	CrontabResumedAt time.Time `json:"crontab_resumed_at,omitzero"`

	// AcknowledgedAt is when [Client.Reset] last acknowledged a failure.
	AcknowledgedAt time.Time `json:"acknowledged_at,omitzero"`

	// Since is the first deploy. Last is the time up to which all ticks are dealt with: the last
	// tick, or else the time of the first deploy or of a change of schedule.
	Since time.Time `json:"since"`
	Last  time.Time `json:"last"`

	// Next is the first tick after Last. It is in the past while no node serves the job, and zero
	// if the job is paused or its schedule has ended.
	Next time.Time `json:"next,omitzero"`

	// Queued says that a run has not started because it waits for other runs of the crontab. It is the run
	// of Next, which is then in the past, or Running, which then has no Attempts.
	Queued bool `json:"queued,omitempty"`

	// Running is the run that is going, or nil. If the id has no holder, its node has died. If it
	// has an Outcome, that is of its last attempt, and the next one is due at RetryAt.
	Running *Result   `json:"running,omitempty"`
	RetryAt time.Time `json:"retry_at,omitzero"`

	// Earlier has the runs that began before Running and are still open: see [Job.Overlap].
	Earlier []Result `json:"earlier,omitempty"`

	// LastSuccess is when the last successful run ended, even if Results no longer has that run.
	LastSuccess time.Time `json:"last_success,omitzero"`

	Results []Result `json:"results"` // the newest first, at most MaxResults
	Counts  Counts   `json:"counts"`
}

// ErrNotJob is matched by the error for an id whose checkpoint is absent or not that of a job.
var ErrNotJob = errors.New("not a scheduled job")

// DecodeStatus returns the status in a highlander.IDStatus.Checkpoint. An error other than
// ErrNotJob means that the id is a job, but its state is damaged or of a newer format.
func DecodeStatus(checkpoint []byte) (Status, error) {
	s, err := decodeState(checkpoint)
	if err != nil {
		return Status{}, err
	}
	return s.status(), nil
}

// clockTolerance is how far the clocks of two nodes may differ before that is reported.
const clockTolerance = 5 * time.Second

// IsAhead reports whether Last is in the future, because a clock was set back or was far ahead.
// No tick starts until that time has passed, or Client.Reset is called.
func (s Status) IsAhead(now time.Time) bool { return isAhead(s.Last, now) }

func isAhead(last, now time.Time) bool { return last.Sub(now) > clockTolerance }

// Due returns since when a run should have started, or when the next one should: the first tick
// that was skipped for the run that is going, or else Next.
func (s Status) Due() time.Time {
	due := s.Next
	if s.Running == nil || s.Paused {
		return due
	}
	for _, r := range s.Results {
		if r.Outcome != Skipped || !r.Tick.After(s.Running.Tick) {
			break
		}
		if !r.Manual {
			due = r.Tick
		}
	}
	return due
}

// LastRun returns the newest result that is a run, and false if there is none. With the schedule
// @reboot there is none while a run is going, which may be for as long as its holder lives.
func (s Status) LastRun() (Result, bool) {
	if s.Running != nil && s.Running.Outcome == "" && s.kind().OpenEnded {
		return Result{}, false
	}
	for _, r := range s.Results {
		if r.Attempts > 0 {
			return r, true
		}
	}
	return Result{}, false
}

// kind returns the kind of the stored schedule.
func (s Status) kind() cronline.Kind {
	schedule, _ := Parse(s.Schedule, nil) // a custom or shortened one does not parse, and has the zero kind
	return cronline.KindOf(schedule)
}

func (s *state) status() Status {
	status := Status{
		Schedule: s.Schedule,
		Zone:     s.Zone,
		Paused:   s.Paused,
		Crontab:  s.Origin.Crontab,
		Since:    s.Since.time(),
		Last:     s.Last,
		Next:     s.Next,
		Queued:   s.isQueued() || s.hasUnstartedRun(),
		RetryAt:  s.RetryAt.time(),
		Results:  make([]Result, len(s.Results)),
		Counts: Counts{
			Succeeded:   s.Counts[string(Succeeded)],
			Failed:      s.Counts[string(Failed)],
			TimedOut:    s.Counts[string(TimedOut)],
			Interrupted: s.Counts[string(Interrupted)],
			Missed:      s.Counts[string(Missed)],
			Skipped:     s.Counts[string(Skipped)],
			Paused:      s.Counts[countPaused],
			Triggered:   s.Counts[countTriggered],
		},

		Line:             s.Origin.Source.Line,
		Command:          s.Origin.Source.Command,
		AcknowledgedAt:   s.AcknowledgedAt.time(),
		LastSuccess:      s.lastSuccess().time(),
		PausedByCrontab:  s.Paused && s.ByCrontab,
		PausedAt:         s.PausedAt.time(),
		ResumedAt:        s.ResumedAt.time(),
		CrontabPausedAt:  s.CrontabPausedAt.time(),
		CrontabResumedAt: s.CrontabResumedAt.time(),
	}
	for i, run := range s.openRuns() {
		if i == 0 {
			status.Running = new(s.resultOf(*run))
		} else {
			status.Earlier = append(status.Earlier, s.resultOf(*run))
		}
	}
	for i, e := range s.Results {
		status.Results[i] = s.resultOf(e)
	}
	return status
}

func (s *state) resultOf(e entry) Result {
	return Result{
		Tick:     e.Tick.time(),
		Ticks:    max(e.Ticks, 1),
		Outcome:  e.Outcome,
		Manual:   e.Manual,
		Node:     e.Node,
		Started:  e.started(),
		Duration: time.Duration(e.Millis) * time.Millisecond,
		Attempts: e.Attempts,
		Error:    e.Error,
		Output:   s.Output.of(e),

		Background:   e.Background,
		Acknowledged: e.isAcknowledged(),
	}
}
