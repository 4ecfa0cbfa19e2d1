package hooks

import (
	"errors"
	"time"
)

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

// WithOutput adds the output of service to err, if service is a [Command].
func WithOutput(err error, service any) error {
	if command, ok := service.(Command); ok {
		return OutputError{Err: err, Output: command.Evidence().Output}
	}
	return err
}

// StarvedError is the error of a run that was interrupted because its node lacked CPU time. It is
// recorded in place of the lost lease, which is only a symptom. Keep its text within 75 bytes, or the
// report to the next holder shortens it.
type StarvedError struct {
	Err    error // nil if the command has stopped when it was told to
	Remedy string
}

func (e StarvedError) Error() string { return "starved of CPU: " + e.Remedy }
func (e StarvedError) Unwrap() error { return e.Err }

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

// RunEnd is the final result of one run of a [Job].
type RunEnd struct {
	Tick, Time time.Time
	Node       string
	Error      string // empty if the run has succeeded
	Evidence

	// Corrects says that the run was reported before, when its result was not known.
	Corrects bool

	// Acknowledges says that an operator has ended the series of failed runs. The other fields are zero.
	Acknowledges bool
}

// MaxOutputLines is how many lines from the end of [Evidence.Output] a cluster keeps.
const MaxOutputLines = 10

// FailedRuns is a series of failed runs that has not ended.
type FailedRuns struct {
	Last  RunEnd
	InRow int
	Since time.Time
}
