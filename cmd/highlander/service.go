package main

import (
	"context"
	"errors"
	"log/slog"
	"os/exec"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/retry"
)

// After a freeze, highlander waits this long before it runs the command again: by then it
// knows whether another node runs the command. The docs promise that one child is left
// within 5 s, so the wait must be shorter.
const waitAfterFreeze = 4 * time.Second

// commandService is the child of "highlander run". It translates the end of the command
// into what the singleton does next, and into highlander's exit code.
type commandService struct {
	program *program
	restart restartPolicy
	log     *slog.Logger

	exit guard.Exit // of the last run; read it only after Serve has returned
}

// Serve runs the command once. It implements highlander.Service.
func (s *commandService) Serve(ctx context.Context) error {
	s.exit = guard.Exit{}
	exit, err := s.program.run(ctx)
	if exit.BeforeDeadline && s.restart != restartAlways && (exit.Code == 0 || s.restart == restartNo) {
		err = nil // the command is done, though highlander or the guard may have failed since
	}

	switch {
	case errors.Is(err, guard.ErrDeadline) && ctx.Err() == nil:
		lease, _ := highlander.FromContext(ctx)
		s.log.Warn("highlander was frozen, and the command has ended", "id", lease.ID)
		retry.Sleep(ctx, waitAfterFreeze)
	case err == nil && (exit.Code != 0 || s.restart == restartAlways):
		// If highlander gets a signal, too, the command was shut down and has not failed.
		retry.Sleep(ctx, signalWithin)
	}
	return s.result(exit, err, context.Cause(ctx))
}

// result returns what Serve returns, and records the exit of a command that may have been the
// last. err is that of program.run, and cause is why the child has to stop, if it does.
func (s *commandService) result(exit guard.Exit, err, cause error) error {
	killed := errors.Is(err, guard.ErrDeadline) || errors.Is(err, guard.ErrGuardDied)
	switch {
	case err != nil && (cause == nil || !killed):
		return err
	case errors.Is(cause, highlander.ErrConflict), errors.Is(cause, highlander.ErrLeaseLost), errors.Is(cause, highlander.ErrMoved):
		return nil // another node runs the command
	}

	s.exit = exit
	if exit.Code == 0 || s.restart == restartNo {
		return nil
	}
	return exit
}

// explain adds the exit code to the event of a command that failed and is not restarted,
// for which Serve returns no error.
func (s *commandService) explain(e highlander.Event) highlander.Event {
	if e.Kind == highlander.EventDone && s.exit.Code != 0 {
		e.Err = s.exit
	}
	return e
}

// withExitCode adds an exit code to the error of Singleton.Serve: that of the command, if it
// has ended with one.
func (s *commandService) withExitCode(err error) error {
	var notStarted *exec.Error
	switch {
	case errors.As(err, &notStarted):
		return &exitError{code: exitCannotStart, err: notStarted}
	case s.exit.Code != 0:
		return &exitError{code: s.exit.Code}
	case errors.Is(err, highlander.ErrShutdown): // by a signal
		return nil
	}
	return err
}
