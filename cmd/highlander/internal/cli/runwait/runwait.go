// Package runwait implements "highlander cron trigger --wait". It follows one run through the reports of the cluster,
// so it needs nothing from the holder but the job's saved state.
package runwait

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

const clearLine = "\r\x1b[K"

// Trigger calls trigger, which must pass its context to cron.Client.Trigger, waits for the end of that run, and prints
// the outcome. It returns nil only after a success.
func Trigger(ctx context.Context, id string, trigger func(context.Context) error, inspect func(context.Context) (highlander.Report, error), stdout, stderr io.Writer) error {
	before, err := inspect(ctx)
	if err != nil {
		return err
	}
	f := newFollower(id, before)
	if err = trigger(cronline.WithTriggered(ctx, &f.tick)); err != nil && ctx.Err() == nil {
		return err
	}

	if file, ok := stderr.(*os.File); !ok || !term.IsTerminal(int(file.Fd())) {
		stderr = io.Discard
	}
	err = f.await(ctx, inspect, stderr)
	_, _ = io.WriteString(stderr, clearLine)
	switch {
	case ctx.Err() != nil:
		return &cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("stopped waiting, but not the run; to stop it: highlander cron stop %s", id)}
	case err != nil:
		return fmt.Errorf("%s: %w", id, err)
	}

	if _, err := fmt.Fprintln(stdout, safeerr.Escape(describe(id, f.run))); err != nil || f.run.Outcome == cron.Succeeded {
		return err
	}
	return &cli.ExitError{Code: cli.ExitFailure}
}

// await polls until f has the result of its run, and shows the progress in one line of a terminal.
func (f *follower) await(ctx context.Context, inspect func(context.Context) (highlander.Report, error), terminal io.Writer) error {
	began := time.Now()
	for pauses := (retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}); ; {
		report, inspectErr := inspect(ctx)
		if isDone, err := f.observe(time.Now(), report, inspectErr); isDone || err != nil {
			return err
		}
		_, _ = fmt.Fprintf(terminal, "%swaiting for %v: %.55s", clearLine, time.Since(began).Truncate(time.Second), cli.OneLine(f.progress))
		if !pauses.Sleep(ctx) {
			return context.Cause(ctx)
		}
	}
}

// describe returns the outcome of a run that has ended, with the error and the output of a failure.
func describe(id string, run cron.Result) string {
	if run.Attempts == 0 {
		return id + " has not started: the run was stopped in the queue, or the next tick has replaced it"
	}

	text := fmt.Sprintf("%s %s on %s", id, strings.ReplaceAll(string(run.Outcome), "-", " "), problems.Host(run.Node))
	if run.Duration > 0 || run.Outcome != cron.Interrupted { // a node that dies leaves no duration
		text += fmt.Sprint(" after ", run.Duration.Round(time.Millisecond))
	}
	if run.Attempts > 1 {
		text += fmt.Sprint(", in attempt ", run.Attempts)
	}
	if run.Outcome.IsFailure() {
		text += ": " + run.Error + "\n" + run.Output
	}
	return strings.TrimSpace(text)
}
