package statusview

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/base/retry"
	"highlander/internal/ops/problems"
)

const (
	watchInterval = time.Second
	clearScreen   = "\033[H\033[2J"
)

// Cluster is a cluster that can be asked without joining it. Package target implements it.
type Cluster interface {
	Inspect(context.Context) (highlander.Report, error)

	// Server names the server. It is empty for an embedded cluster, which has the other two.
	Server() string
	Expect() int
	Coordinator(context.Context) (string, error)
}

// Print prints the status once. If strict, it fails when work is not being done.
func Print(ctx context.Context, c Cluster, out io.Writer, asJSON, strict bool) error {
	text, severity, err := statusText(ctx, c, asJSON)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(out, text); err != nil {
		return err
	}
	if strict && severity == problems.Error {
		return &cli.ExitError{Code: cli.ExitFailure}
	}
	return nil
}

// statusText returns what the cluster looks like now, as a line of JSON or as tables.
func statusText(ctx context.Context, c Cluster, asJSON bool) (string, problems.Severity, error) {
	report, err := c.Inspect(ctx)
	if err != nil {
		return "", "", err
	}

	v := New(report, time.Now())
	if v.Server = c.Server(); v.Server == "" {
		v.Expect = c.Expect()
		if v.Coordinator, err = c.Coordinator(ctx); err != nil {
			return "", "", err
		}
	}
	if asJSON {
		text, err := jsonLine(v)
		return text, v.Severity, err
	}
	return v.Text(), v.Severity, nil
}

// Watch prints the status whenever it changes, until ctx ends.
func Watch(ctx context.Context, c Cluster, stdout, stderr io.Writer, asJSON bool) error {
	shown := "nothing yet"
	for ok := true; ok; ok = retry.Sleep(ctx, watchInterval) {
		text, _, err := statusText(ctx, c, asJSON)
		if ctx.Err() != nil || text == shown {
			continue
		}
		shown = text

		// The text is empty during an outage, so that is reported once.
		if err != nil {
			_, _ = fmt.Fprintf(stderr, "highlander: %s; trying again\n", cli.OneLine(err.Error()))
			continue
		}
		if term.IsTerminal(int(os.Stdout.Fd())) {
			text = clearScreen + text
		}
		if _, err := io.WriteString(stdout, text); err != nil {
			return err
		}
	}
	return nil
}

// PrintCheck prints a line about an id. It fails unless the id has a holder or, if strict, its work is
// being done.
func PrintCheck(ctx context.Context, c Cluster, out io.Writer, id string, asJSON, strict bool) error {
	report, err := c.Inspect(ctx)
	if err != nil {
		return err
	}
	v := New(report, time.Now())
	status, listed := v.Find(id)
	if !listed && v.Pause.Cause != "" && !v.Pause.CheckpointsOnly {
		return fmt.Errorf("%s: no holder, as %s", id, v.Pause.Cause)
	}
	if !listed {
		return fmt.Errorf("%s: no holder; the cluster does not know this id", id)
	}

	if strict {
		status = v.WithJobs(status)
	}
	line := cli.OneLine(withSource(status.checkLine(), status.problem.Source)) + "\n"
	if asJSON {
		if line, err = jsonLine(status); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(out, line); err != nil {
		return err
	}
	failed := status.Holder.Node == ""
	if strict {
		failed = status.Severity == problems.Error
	}
	if failed {
		return &cli.ExitError{Code: cli.ExitFailure}
	}
	return nil
}

func jsonLine(value any) (string, error) {
	text, err := json.Marshal(value)
	return string(text) + "\n", err
}
