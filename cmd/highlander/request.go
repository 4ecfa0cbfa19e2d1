package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// This file has the subcommands that send the cluster a request about an id.

func newMoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move ID [flags]",
		Short: "Hand an id over to another node",
		Long: `Move asks the holder of an id to stop its child and hand the id over to the next
node, which "highlander status" shows as NEXT, or to the node that --to names. The
previous holder becomes a standby. Move returns when the other node holds the id.
If the child takes more than 30s to stop, move exits with 1, but the hand-over
still happens.

The node that --to names must be a standby for the id. If it is not, an embedded
cluster refuses the move. A cluster on a server refuses if "highlander status" does
not list the node, or if the node has been silent for about half its TTL, fails its
--only-if check, or has a revision that has to wait. Otherwise, as when the node runs
another id, the child stops, one of the standbys starts it, and move exits with 1.
On a server, if a host has several processes, --to HOST means the next node if that
is on the host, and otherwise the newest. "highlander status --json" has their full names.`,
		Example: `  highlander move mailer
  highlander move mailer --to work-2`,
		Args: cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	to := cmd.Flags().String("to", "", "the `NODE` to move the id to: its full name, or the part before #")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkSwallowedFlags(cmd); err != nil {
			return err
		}
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			holder, err := c.MoveAway(ctx, args[0], *to)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s runs on %s\n", cli.OneLine(args[0]), cli.OneLine(holder))
			return err
		})
	}
	return cmd
}

func newForgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget ID [flags]",
		Short: "Retire an id that is no longer meant to run",
		Long: `Forget removes an id and its history from the cluster's status, which otherwise
reports that the id has no holder. Stop the id on all nodes first. Forgetting a
crontab or a set also forgets its jobs. If the id runs again later, its tokens
continue to increase. A job returns without its failure, but keeps its pause.
On a server, the id's checkpoint and results are deleted after a week, unless it
is paused.`,
		Example: `  highlander forget old-mailer`,
		Args:    cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id := args[0]
		if err := highlander.ValidateID(id); err != nil {
			return cli.UsageErrorf("%w", err)
		}
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			report, err := c.Inspect(ctx)
			if err != nil {
				return err
			}
			if err := c.Forget(ctx, id); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is forgotten\n%s", cli.OneLine(id), lastingPauses(report, id))
			return err
		})
	}
	return cmd
}

// lastingPauses returns a line for each pause that outlasts "highlander forget id": the pause of a
// job or a crontab with that id, and the pauses of that crontab's jobs.
func lastingPauses(report highlander.Report, id string) string {
	var lines strings.Builder
	for _, status := range report.IDs {
		job, _ := cron.DecodeStatus(status.Checkpoint) // an id that is not a job yields the zero value
		isPaused := job.Paused && !job.PausedByCrontab || cronline.IsPaused(status.Checkpoint)
		if isPaused && (status.ID == id || job.Crontab == id) {
			fmt.Fprintf(&lines, "%s is paused, and will still be paused if it returns\n", cli.OneLine(status.ID))
		}
	}
	return lines.String()
}
