package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cron"
	"highlander/internal/base/safeerr"
	"highlander/internal/base/shellword"
	"highlander/internal/ops/runwait"
)

const clearLine = "\r\x1b[K"

// triggerAndWait calls trigger, waits until the triggered run has ended, and prints the outcome. It returns nil
// only if the run succeeded. If stderr is a terminal, it shows the progress there on a single line.
func triggerAndWait(ctx context.Context, id string, trigger func(context.Context) error, inspect runwait.Inspect, stdout, stderr io.Writer) error {
	follower, err := runwait.Trigger(ctx, id, trigger, inspect)
	if follower == nil || err != nil && ctx.Err() == nil { // after Ctrl-C, the request may still have reached the holder
		return err
	}

	if file, ok := stderr.(*os.File); !ok || !term.IsTerminal(int(file.Fd())) {
		stderr = io.Discard
	}
	began := time.Now()
	run, err := follower.Await(ctx, inspect, func(progress string) {
		_, _ = fmt.Fprintf(stderr, "%swaiting for %v: %.55s", clearLine, time.Since(began).Truncate(time.Second), cli.OneLine(progress))
	})
	_, _ = io.WriteString(stderr, clearLine)
	switch {
	case ctx.Err() != nil:
		return &cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("stopped waiting, but not the run; to stop it: highlander cron stop %s", shellword.Operand(id))}
	case err != nil:
		return fmt.Errorf("%s: %w", id, err)
	}

	if _, err := fmt.Fprintln(stdout, safeerr.Escape(runwait.Describe(id, run))); err != nil || run.Outcome == cron.Succeeded {
		return err
	}
	return &cli.ExitError{Code: cli.ExitFailure}
}
