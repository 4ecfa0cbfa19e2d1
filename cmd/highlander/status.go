package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/statusview"
	"highlander/cmd/highlander/internal/target"
	"highlander/internal/digest"
	"highlander/internal/retry"
)

const (
	watchInterval = time.Second
	clearScreen   = "\033[H\033[2J"
)

func newStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the work is being done, and if not, why",
		Long: `Status first says whether the work is being done, and lists the problems: ids without a
holder, crash loops, and jobs that fail or hang, each with since when, its last error and
its last output. Then come past failures, the last changes of holder, the members, and the
ids with their holders and fencing tokens. NEXT is the node that gets the id next.

It takes no part in the cluster: it asks the server, or any node of an embedded cluster.
It exits with 0 whenever the cluster has answered, except with --strict or --check.`,
		Example: `  highlander status
  highlander status --strict >/dev/null || echo 'work is not being done'
  highlander status --check mailer || echo 'mailer is down'
  highlander status --json | jq -r '.ids[] | select(.state == "vacant") | .id'
  highlander status --watch --cluster 'gossip://10.0.0.5:7946?key-file=/etc/highlander.key'
  highlander status --cluster postgres://monitor@db.internal/jobs`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	watch := cmd.Flags().Bool("watch", false, "go on, and print again when something changes")
	check := cmd.Flags().String("check", "", "print one line about this `ID`, and exit with 0 if it has a holder, else 1")
	strict := cmd.Flags().Bool("strict", false, "exit with 1 if work is not being done; with --check, the work of that id")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkSwallowedFlags(cmd); err != nil {
			return err
		}
		checking := cmd.Flags().Changed("check")
		if checking && *watch {
			return cli.UsageErrorf("--check and --watch cannot be combined")
		}
		if *strict && *watch {
			return cli.UsageErrorf("--strict and --watch cannot be combined")
		}
		if err := highlander.ValidateID(*check); checking && err != nil {
			return cli.UsageErrorf("--check: %w", err)
		}

		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			switch {
			case checking:
				return printCheck(ctx, c, cmd.OutOrStdout(), *check, *asJSON, *strict)
			case *watch:
				return watchCluster(ctx, c, cmd.OutOrStdout(), cmd.ErrOrStderr(), *asJSON)
			}
			return printStatus(ctx, c, cmd.OutOrStdout(), *asJSON, *strict)
		})
	}
	return cmd
}

// printStatus prints the status once. If strict, it fails when work is not being done.
func printStatus(ctx context.Context, c *target.Cluster, out io.Writer, asJSON, strict bool) error {
	text, severity, err := statusText(ctx, c, asJSON)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(out, text); err != nil {
		return err
	}
	if strict && severity == digest.Error {
		return &cli.ExitError{Code: cli.ExitFailure}
	}
	return nil
}

// statusText returns what the cluster looks like now, as a line of JSON or as tables.
func statusText(ctx context.Context, c *target.Cluster, asJSON bool) (string, digest.Severity, error) {
	report, err := c.Inspect(ctx)
	if err != nil {
		return "", "", err
	}

	v := statusview.New(report, time.Now())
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

// watchCluster prints the status whenever it changes, until ctx ends.
func watchCluster(ctx context.Context, c *target.Cluster, stdout, stderr io.Writer, asJSON bool) error {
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

// printCheck prints a line about an id. It fails unless the id has a holder or, if strict, its work is
// being done.
func printCheck(ctx context.Context, c *target.Cluster, out io.Writer, id string, asJSON, strict bool) error {
	report, err := c.Inspect(ctx)
	if err != nil {
		return err
	}
	v := statusview.New(report, time.Now())
	status, listed := v.Find(id)
	if !listed {
		return fmt.Errorf("%s: no holder; the cluster does not know this id", id)
	}

	if strict {
		status = v.WithJobs(status)
	}
	line := cli.OneLine(status.Line()) + "\n"
	if asJSON {
		if line, err = jsonLine(status); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(out, line); err != nil {
		return err
	}
	if strict && status.Severity == digest.Error || !strict && status.Holder.Node == "" {
		return &cli.ExitError{Code: cli.ExitFailure}
	}
	return nil
}

func jsonLine(value any) (string, error) {
	text, err := json.Marshal(value)
	return string(text) + "\n", err
}
