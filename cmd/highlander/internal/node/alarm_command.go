package node

import (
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
	notifyFlag   = "--notify"
	exitNotFound = 127 // the shell's code for a program that does not exist
)

// run runs the command of a flag. A broken release must not silence the message about it, so a command that
// fails there is tried in the release in which highlander was started. Only --notify may run twice for one
// message, so the other commands are tried again only if they were not found.
func (a *Alarm) run(flag string, args, env []string) error {
	err := a.runIn("", flag, args, env)
	if exit, ok := errors.AsType[guard.Exit](err); !ok || exit.Code != exitNotFound && flag != notifyFlag {
		return err
	}
	if dir, ok := workdir.Former(); ok && a.runIn(dir, flag, args, env) == nil {
		a.log.Info("sent a message from the first release, because its command fails in the current one", "flag", flag, "directory", dir, "error", err)
		return nil
	}
	return err
}

// runIn runs a command in dir, or in highlander's working directory if dir is empty, and returns its result when
// its main process has exited. The processes that it has forked may go on until its time-out, because sendmail often
// delivers in such a process. They do not change the result, and do not delay the saving of that result or the next
// message.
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
