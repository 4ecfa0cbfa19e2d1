package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// commandService is the child of "highlander serve" and "highlander run". It translates the end of
// the command into what the singleton does next, and into highlander's exit code.
type commandService struct {
	run        func(context.Context) (guard.Exit, error) // runs the command once, as [program.run] does
	output     func() string                             // returns the end of the output of the latest run
	starved    func(cause, err error) error              // as [starvation.explain]
	input      *guard.Input
	restart    RestartPolicy
	minRunTime time.Duration           // as in [RunConfig]
	stop       context.CancelCauseFunc // ends highlander, with a *cli.ExitError
	log        *slog.Logger

	exit guard.Exit // of a command that is done or was shut down; read it only after Serve has returned
}

// Serve runs the command once. It implements highlander.Service.
func (s *commandService) Serve(ctx context.Context) error {
	s.exit = guard.Exit{}
	s.input.Prepare()
	judge, started := newExitJudge(), time.Now()
	exit, err := s.run(ctx)
	exitedAtOnce := s.restart == RestartAlways && time.Since(started) < s.minRunTime
	failure := judge.errorOf(exit)
	if exit.BeforeDeadline && s.isDone(exit) {
		err = nil // the command is done, though highlander or the guard may have failed since
	}

	starved := s.starved(context.Cause(ctx), err)
	switch {
	case errors.Is(err, guard.ErrDeadline) && ctx.Err() == nil:
		if starved != nil {
			err = starved
		} else {
			lease, _ := highlander.FromContext(ctx)
			s.log.Warn("highlander was frozen, and the command has ended", "id", lease.ID)
		}
		AwaitLease(ctx)
	case err == nil && (exit.Code != 0 || s.restart == RestartAlways):
		// If highlander gets a signal, too, the command was shut down and has not failed.
		retry.Sleep(ctx, SignalWithin)
	}

	cause := context.Cause(ctx)
	refused := s.refuseRerunOnConsumedInput(exit, err, cause)
	err = s.result(exit, failure, err, cause)
	if err == nil && cause == nil && exitedAtOnce {
		err = fmt.Errorf("the command exited with code 0 within %v of its start; it must stay in the foreground", s.minRunTime)
	}
	if err == nil {
		return nil
	}

	if refused {
		err = hooks.FinalError{Err: err}
	}
	return hooks.WithOutput(err, s)
}

// Evidence implements hooks.Command.
func (s *commandService) Evidence() hooks.Evidence { return hooks.Evidence{Output: s.output()} }

// KillMargin implements hooks.Command.
func (s *commandService) KillMargin() time.Duration { return KillMargin }

// isDone reports whether a command that ended by itself is not to run again.
func (s *commandService) isDone(exit guard.Exit) bool {
	return s.restart == RestartNo || s.restart == RestartOnFailure && exit.Code == 0
}

// refuseRerunOnConsumedInput ends highlander if the command is to run again, but has read from a
// pipe that has ended. The next run would get the rest of the input, or none, and might report
// success. With --restart always the command is run again all the same.
func (s *commandService) refuseRerunOnConsumedInput(exit guard.Exit, err, cause error) (refused bool) {
	endedByItself := err == nil && cause == nil
	wasLastRun := cause == highlander.ErrShutdown || endedByItself && s.isDone(exit)
	if wasLastRun || s.restart == RestartAlways {
		return false
	}
	pipe := s.input.Consumed()
	switch {
	case pipe == "":
	case endedByItself:
		s.log.Warn("not restarting the command: it has read from a pipe, which cannot be read again", "input", pipe)
		s.stop(&cli.ExitError{Code: exit.Code})
	default:
		s.stop(&cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("the command was interrupted and cannot be run again: it has read from %s, which is a pipe", pipe)})
	}
	return pipe != ""
}

// result returns what Serve returns, and records the exit of a command that will not run again.
// failure describes the exit, err is that of program.run, and cause is why the child has to stop, if it does.
func (s *commandService) result(exit guard.Exit, failure, err, cause error) error {
	killed := errors.Is(err, guard.ErrDeadline) || errors.Is(err, guard.ErrGuardDied)
	shutDown := cause == highlander.ErrShutdown // errors.Is would match every cause
	switch {
	case err != nil && (cause == nil || !killed):
		return err
	case cause != nil && !shutDown:
		return nil // the command runs again, here or on another node
	case shutDown || s.isDone(exit):
		s.exit = exit
	}

	switch {
	case exit.Code == 0 || s.restart == RestartNo && shutDown:
		return nil
	case s.restart == RestartNo:
		return hooks.FinalError{Err: failure}
	}
	return failure
}

// withExitCode adds an exit code to the error of Singleton.Serve: that of the command, if it
// has ended with one.
func (s *commandService) withExitCode(err error) error {
	var notStarted *exec.Error
	var failed guard.Exit
	switch {
	case errors.As(err, &notStarted):
		return &cli.ExitError{Code: cli.ExitCannotStart, Err: notStarted}
	case errors.As(err, &failed): // too many restarts, or none allowed
		return &cli.ExitError{Code: failed.Code}
	case s.exit.Code != 0:
		return &cli.ExitError{Code: s.exit.Code}
	case errors.Is(err, highlander.ErrShutdown): // by a signal
		return nil
	}
	return err
}
