package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/guard/pool"
	"highlander/internal/base/safeerr"
)

// commandCheck runs a command under its own guard, so that no process of the command outlives the run,
// its time-out or highlander. It is used for health and eligibility checks, and for the commands of
// [Alarm].
type commandCheck struct {
	command guard.Command
	standby highlander.LeaseInfo
	guard   *guard.Client
	output  *pool.Capture

	private *slog.Logger // see [CheckConfig.PrivateOutput]
	logged  string       // the line of the last run, if private has logged it

	// busy is a lock that is held during a run, because a run that has timed out may still be ending
	// when the next run is due.
	busy chan struct{}
}

// startCommandCheck starts the guard for a command, but does not run the command yet. standby provides
// the command's environment variables when it runs without a lease. background may be nil: see
// [guard.Options].
func startCommandCheck(args []string, standby highlander.LeaseInfo, background func(guard.Exit)) (*commandCheck, error) {
	output, err := pool.StartCapture()
	if err != nil {
		return nil, err
	}
	client, err := guard.Start(output.Attach(guard.Options{Logger: slog.New(slog.DiscardHandler), Background: background}))
	if err != nil {
		output.Close()
		return nil, err
	}
	return &commandCheck{
		command: guard.Command{Path: args[0], Args: args},
		standby: standby,
		guard:   client,
		output:  output,
		busy:    make(chan struct{}, 1),
	}, nil
}

// run runs the check once. ctx must have a deadline, at which the guard kills the check even
// if highlander is frozen.
func (c *commandCheck) run(ctx context.Context) error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	lease, held := highlander.FromContext(ctx)
	if !held {
		lease = c.standby
	}

	exit, err := c.runWith(ctx, leaseEnviron(lease))
	switch lastLine := c.lastLine(); {
	case err != nil:
		return err
	case exit.Code == 0:
		c.logged = ""
		return nil
	case lastLine != "" && c.private == nil:
		return fmt.Errorf("the check exited with code %d: %s", exit.Code, lastLine)
	case lastLine != "" && lastLine != c.logged:
		c.private.Info("check output", "id", lease.ID, "line", lastLine)
		c.logged = lastLine
	}
	return fmt.Errorf("the check exited with code %d", exit.Code)
}

// runWith runs the command once with the environment env, and returns its exit status. Calls must not
// overlap.
func (c *commandCheck) runWith(ctx context.Context, env []string) (exit guard.Exit, err error) {
	command := c.command
	command.Env = env
	deadline, _ := ctx.Deadline()

	c.output.BeginRun()
	exit, err = c.guard.Run(ctx, command, func() time.Time { return deadline })
	wasStopped := err == nil && exit.Code != 0 && ctx.Err() != nil
	if wasStopped || errors.Is(err, guard.ErrDeadline) {
		// The guard may notice the deadline just before ctx does. Wait for ctx, because its cause
		// describes the time-out.
		<-ctx.Done()
		err = context.Cause(ctx)
	}
	return exit, err
}

// lastLine returns the last line that the latest run has printed.
func (c *commandCheck) lastLine() string {
	return lastLineOf(safeerr.HideVariables(c.output.Tail(), os.Environ(), c.command.Args))
}

func (c *commandCheck) close() {
	c.guard.Close()
	c.output.Close()
}

// maxCheckLine is how many bytes of a check's last line of output appear in its error.
const maxCheckLine = 256

// lastLineOf returns the last non-blank line of a command's output. Secrets are hidden before the
// line is shortened, because the secrets in a URL are recognized by the text that precedes them.
func lastLineOf(output string) string {
	text := strings.TrimSpace(strings.ToValidUTF8(output, ""))
	return safeerr.LastLine(safeerr.ForStorage(text), maxCheckLine)
}
