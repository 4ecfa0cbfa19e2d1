package highlander

import "time"

// Failure is the last failure of a child, or of the runs of a scheduled job. It stays with the id
// when the holder changes, and after the child has recovered. A Failure is shared, and must not be
// modified.
type Failure struct {
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	Tick time.Time `json:"tick,omitzero"` // the planned time, if a run of a job has failed

	// Error is one line, shortened if it is long. ExitCode is zero unless the error has a method
	// ExitCode, as that of a command does.
	Error    string `json:"error"`
	ExitCode int    `json:"exit_code,omitempty"`

	// Output has the last lines that a command of "highlander cron" has printed.
	Output string `json:"output,omitempty"`

	// InRow counts the consecutive failures on all nodes, and Since is the first of them. Both are
	// zero once the child has been healthy for a minute, or a run has succeeded.
	InRow int       `json:"in_row,omitempty"`
	Since time.Time `json:"since,omitzero"`

	// Stuck says that the child still runs on Node, and cannot do its work.
	Stuck bool `json:"stuck,omitempty"`
}

// failureInheritor is an optional interface of a Lease whose cluster keeps [Condition.Failure].
type failureInheritor interface {
	// InheritedFailure returns the [IDStatus.Failure] with which the lease has begun, or nil.
	InheritedFailure() *Failure
}
