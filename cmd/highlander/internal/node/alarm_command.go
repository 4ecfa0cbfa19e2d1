package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/workdir"
)

// maxAlarmCommands limits how many commands of an Alarm may have processes at once, since each has a guard.
const maxAlarmCommands = 8

const (
	notifyFlag = "--notify"

	// The shell's exit codes for a program that it could not start.
	exitCannotExecute = 126
	exitNotFound      = 127
)

// run sends a message by running the command of a flag such as --notify. A deploy of a broken release may break
// that command too, and so suppress the message about the release. If the command cannot start in the current
// release, run therefore falls back to the first release: the directory in which highlander was started.
//
// If --notify starts but fails, the current release may or may not be the cause, so the first retry runs in the
// first release. After that, only every eighth retry does, because the command there may be out of date.
func (a *Alarm) run(flag string, args, env []string, retries int) error {
	former, hasFormer := workdir.Former()
	var err error
	if !hasFormer || retries%8 != 1 {
		if err = a.runIn("", flag, args, env); !hasFormer || !hasNotStarted(err) {
			return err
		}
	}

	if formerErr := a.runIn(former, flag, args, env); formerErr != nil {
		return cmp.Or(err, fmt.Errorf("in the first release, %s: %w", former, formerErr))
	}
	a.log.Info("sent a message from the first release, because its command has failed in the current one", "flag", flag, "directory", former)
	return nil
}

func hasNotStarted(err error) bool {
	exit, ok := errors.AsType[guard.Exit](err)
	return ok && (exit.Code == exitNotFound || exit.Code == exitCannotExecute)
}

// runIn runs a command in dir, or in highlander's working directory if dir is empty. It returns the result as
// soon as the command's main process has exited. Forked processes may keep running until the command times out,
// because sendmail often delivers mail in a forked process. They do not change the result, and delay neither
// the saving of the result nor the next message.
func (a *Alarm) runIn(dir, flag string, args, env []string) error {
	select {
	case a.slots <- struct{}{}:
	case <-a.ctx.Done():
		return a.tooLate()
	}

	var first sync.Once
	result := make(chan error, 1)
	report := func(err error) { first.Do(func() { result <- err }) }
	go func() { // Close waits for its slot
		err := a.runToEnd(dir, flag, args, env, report)
		<-a.slots
		report(err)
	}()
	return <-result
}

// runToEnd runs a command under a guard, so that nothing of it outlives its time-out or highlander. If the main
// process leaves other processes behind, it passes the result to exited before it waits for those.
func (a *Alarm) runToEnd(dir, flag string, args, env []string, exited func(error)) (err error) {
	if a.ctx.Err() != nil {
		return a.tooLate()
	}
	var check *commandCheck
	hasForked := false
	check, err = startCommandCheck(args, highlander.LeaseInfo{}, func(exit guard.Exit) {
		hasForked = true
		exited(errorOfExit(exit, check.lastLine()))
	})
	if err != nil {
		return err
	}
	defer check.close()
	check.command.Dir = dir

	ctx, cancel := context.WithTimeoutCause(a.ctx, a.timeout, a.timedOut())
	defer cancel()
	exit, err := check.runWith(ctx, env)
	if hasForked && ctx.Err() != nil {
		// If that process was delivering a mail, the mail waits in the queue of the mail server.
		a.log.Warn("killed what the command of a message had left running", "flag", flag)
	}
	if err != nil {
		return err
	}
	return errorOfExit(exit, check.lastLine())
}

func errorOfExit(exit guard.Exit, lastLine string) error {
	switch {
	case exit.Code == 0:
		return nil
	case lastLine == "":
		return exit
	}
	return fmt.Errorf("%w: %s", exit, lastLine)
}

func (a *Alarm) timedOut() error { return fmt.Errorf("it was killed after %v", a.timeout) }

func (a *Alarm) tooLate() error {
	return fmt.Errorf("highlander has ended before its turn: %w", context.Cause(a.ctx))
}
