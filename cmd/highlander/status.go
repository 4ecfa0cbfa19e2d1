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
		Short: "Show what runs where, what does not run, and what has happened",
		Long: `Status first prints what is wrong: ids without a holder, with since when, where they ran
last and why they stopped; children in a crash loop; and ids without a standby. Then come
the last changes of holder, the members, and the ids with their holders and fencing tokens.
NEXT is the node that gets the id next, "-" if nobody waits.

It takes no part in the cluster: it asks the server, or any node of an embedded cluster.
It exits with 0 whenever the cluster has answered, except with --check.`,
		Example: `  highlander status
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
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkSwallowedFlags(cmd); err != nil {
			return err
		}
		checking := cmd.Flags().Changed("check")
		if checking && *watch {
			return usageErrorf("--check and --watch cannot be combined")
		}
		if err := highlander.ValidateID(*check); checking && err != nil {
			return usageErrorf("--check: %w", err)
		}

		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			switch {
			case checking:
				return checkHolder(ctx, c, cmd.OutOrStdout(), *check, *asJSON)
			case *watch:
				return watchCluster(ctx, c, cmd.OutOrStdout(), cmd.ErrOrStderr(), *asJSON)
			}
			text, err := statusText(ctx, c, *asJSON)
			if err == nil {
				_, err = io.WriteString(cmd.OutOrStdout(), text)
			}
			return err
		})
	}
	return cmd
}

// statusText returns what the cluster looks like now, as a line of JSON or as tables.
func statusText(ctx context.Context, c *target.Cluster, asJSON bool) (string, error) {
	report, err := c.Inspect(ctx)
	if err != nil {
		return "", err
	}

	v := statusview.New(report)
	if v.Server = c.Server(); v.Server == "" {
		v.Expect = c.Expect()
		if v.Coordinator, err = c.Coordinator(ctx); err != nil {
			return "", err
		}
	}
	if asJSON {
		return jsonLine(v)
	}
	return v.Text(), nil
}

// watchCluster prints the status whenever it changes, until ctx ends.
func watchCluster(ctx context.Context, c *target.Cluster, stdout, stderr io.Writer, asJSON bool) error {
	shown := "nothing yet"
	for ok := true; ok; ok = retry.Sleep(ctx, watchInterval) {
		text, err := statusText(ctx, c, asJSON)
		if ctx.Err() != nil || text == shown {
			continue
		}
		shown = text

		// The text is empty during an outage, so that is reported once.
		if err != nil {
			_, _ = fmt.Fprintf(stderr, "highlander: %s; trying again\n", oneLine(err.Error()))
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

// checkHolder prints a line about an id, and fails unless it has a holder.
func checkHolder(ctx context.Context, c *target.Cluster, out io.Writer, id string, asJSON bool) error {
	report, err := c.Inspect(ctx)
	if err != nil {
		return err
	}
	report.IDs = digest.WithStandbys(report.IDs)
	status, listed := target.FindID(report, id)
	if !listed {
		return fmt.Errorf("%s: no holder; the cluster does not know this id", id)
	}

	line := oneLine(statusview.DescribeID(status)) + "\n"
	if asJSON {
		if line, err = jsonLine(statusview.NewID(status)); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(out, line); err != nil {
		return err
	}
	if status.Holder.Node == "" {
		return &exitError{code: exitFailure}
	}
	return nil
}

func jsonLine(value any) (string, error) {
	text, err := json.Marshal(value)
	return string(text) + "\n", err
}
