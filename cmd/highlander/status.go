package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"highlander"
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

		return withCluster(cmd, func(ctx context.Context, c *cluster) error {
			switch {
			case checking:
				return c.check(ctx, cmd.OutOrStdout(), *check, *asJSON)
			case *watch:
				return c.watch(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr(), *asJSON)
			}
			text, err := c.status(ctx, *asJSON)
			if err == nil {
				_, err = io.WriteString(cmd.OutOrStdout(), text)
			}
			return err
		})
	}
	return cmd
}

// status returns what the cluster looks like now, as a line of JSON or as tables.
func (c *cluster) status(ctx context.Context, asJSON bool) (string, error) {
	report, err := c.inspect(ctx)
	if err != nil {
		return "", err
	}

	v := newView(report)
	if c.server != nil {
		v.Server = withoutSecrets(c.url)
	} else {
		v.Expect = c.gossip.Expect
		if v.Coordinator, err = c.coordinator(ctx); err != nil {
			return "", err
		}
	}
	if asJSON {
		return jsonLine(v)
	}
	return v.text(), nil
}

// watch prints the status whenever it changes, until ctx ends.
func (c *cluster) watch(ctx context.Context, stdout, stderr io.Writer, asJSON bool) error {
	shown := "nothing yet"
	for ok := true; ok; ok = retry.Sleep(ctx, watchInterval) {
		text, err := c.status(ctx, asJSON)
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

// check prints a line about an id, and fails unless it has a holder.
func (c *cluster) check(ctx context.Context, out io.Writer, id string, asJSON bool) error {
	report, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	status, listed := findID(report, id)
	if !listed {
		return fmt.Errorf("%s: no holder; the cluster does not know this id", id)
	}

	line := oneLine(describeID(status)) + "\n"
	if asJSON {
		if line, err = jsonLine(newIDView(status)); err != nil {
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

// describeID returns the line of --check.
func describeID(id highlander.IDStatus) string {
	problem, hasProblem := digest.ProblemOf(id)
	finished := id.State == highlander.IDFinished && !hasProblem
	switch {
	case id.Holder.Node == "" && finished:
		return id.ID + ": finished, no holder"
	case id.Holder.Node == "":
		return problem.String()
	}

	line := fmt.Sprintf("%s: held by %s since %s", id.ID, id.Holder.Node, localTime(id.Holder.Since))
	if finished {
		line += "; finished"
	}
	if hasProblem {
		line += fmt.Sprintf("; %s, %s", problem.Kind, problem.Detail)
	}
	return line
}
