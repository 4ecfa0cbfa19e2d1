// Package cli has what all subcommands share in how they answer the user: exit codes, usage errors,
// and messages of one line.
package cli

import (
	"errors"
	"fmt"
)

// Exit codes, beyond those of the command that is run.
const (
	ExitFailure     = 1
	ExitUsage       = 2
	ExitHeld        = 75  // EX_TEMPFAIL of sysexits.h, which few programs use themselves
	ExitCannotStart = 126 // the command was found, but does not start
)

// ExitError ends the program with a code. Err is printed unless it is nil.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string { return fmt.Sprintf("exit code %d: %v", e.Code, e.Err) }
func (e *ExitError) Unwrap() error { return e.Err }

// UsageErrorf returns an error in how the program was called.
func UsageErrorf(format string, args ...any) error {
	return &ExitError{Code: ExitUsage, Err: fmt.Errorf(format, args...)}
}

// UsageErrors returns one usage error for several mistakes, or nil if there is none.
func UsageErrors(errs []error) error {
	if len(errs) == 0 {
		return nil
	}
	return &ExitError{Code: ExitUsage, Err: ErrorList(errs)}
}

// ErrorList is printed with one line for each error.
type ErrorList []error

func (l ErrorList) Error() string { return errors.Join(l...).Error() }
