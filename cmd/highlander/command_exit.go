package main

import (
	"syscall"

	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/host"
)

// exitJudge turns the exit of one run of a command into an error. Make it before the run.
type exitJudge struct{ oomKillsBefore int }

func newExitJudge() exitJudge { return exitJudge{host.OOMKills()} }

// errorOf returns nil if the command has succeeded, and otherwise an error that matches its exit.
func (j exitJudge) errorOf(exit guard.Exit) error {
	const killed = 128 + int(syscall.SIGKILL) // also the code of a shell whose child was killed
	switch {
	case exit.Code == 0:
		return nil
	case exit.Code == killed && host.OOMKills() > j.oomKillsBefore:
		return oomError{exit}
	}
	return exit
}

// oomError is the exit of a command that the kernel has killed for lack of memory.
type oomError struct{ guard.Exit }

func (e oomError) Error() string { return "the command ran out of memory (OOM kill)" }
func (e oomError) Unwrap() error { return e.Exit }
