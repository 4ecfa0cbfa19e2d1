package child

import (
	"context"
	"errors"
	"time"
)

// CrashLoopFailures is how many consecutive failures of a child are a crash loop.
const CrashLoopFailures = 3

// OutputError is the error of a run, with the end of what its command has printed.
type OutputError struct {
	Err    error // nil if the command has succeeded, as it may after it was told to stop
	Output string
}

func (e OutputError) Error() string {
	if e.Err == nil {
		return "the command has ended"
	}
	return e.Err.Error()
}

func (e OutputError) Unwrap() error { return e.Err }

// Evidence is what an error says about the command that has caused it.
type Evidence struct {
	ExitCode int
	Output   string
}

// EvidenceOf returns the exit code and the output that err has, if any.
func EvidenceOf(err error) Evidence {
	var e Evidence
	var exit interface{ ExitCode() int }
	if errors.As(err, &exit) {
		e.ExitCode = max(0, exit.ExitCode()) // package exec has -1 for a signal
	}
	if printed, ok := errors.AsType[OutputError](err); ok {
		e.Output = printed.Output
	}
	return e
}

// ErrStopped is the cause with which a run of a [Job] is told to stop at an operator's request.
var ErrStopped = errors.New("stopped by an operator")

// RunEnd is the final result of one run of a [Job].
type RunEnd struct {
	Tick, Time time.Time
	Node       string
	Error      string // empty if the run has succeeded
	Evidence

	// Corrects says that the run was reported before, when its result was not known.
	Corrects bool
}

// SetStuck shows in the status of an id why its child, which has ctx, cannot do its work. That lasts
// until the child returns, or calls SetStuck with nil. Package highlander sets this variable.
var SetStuck func(ctx context.Context, err error)

type alarmKey struct{}

// WithAlarm returns a context in which a singleton calls alarm when a run of a job has failed for
// good, a crash loop begins, or a child has failed and will not run again (final). That happens on one
// node of the cluster. alarm must not block. F is highlander.Failure, which this package cannot import.
func WithAlarm[F any](ctx context.Context, alarm func(id string, failure F, final bool)) context.Context {
	return context.WithValue(ctx, alarmKey{}, alarm)
}

// RaiseAlarm calls the function of [WithAlarm], if ctx has one.
func RaiseAlarm[F any](ctx context.Context, id string, failure F, final bool) {
	if alarm, ok := ctx.Value(alarmKey{}).(func(string, F, bool)); ok {
		alarm(id, failure, final)
	}
}
