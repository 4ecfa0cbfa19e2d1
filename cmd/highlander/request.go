package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/target"
)

// This file has the subcommands that send the cluster a request about an id.

func newMoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move ID [flags]",
		Short: "Have another node run a child, as for maintenance",
		Long: `Move asks the node that runs a child to stop it, and to let another node start it:
the one that "highlander status" shows as NEXT, or the one that --to names. It returns
when the child runs there. If the child needs more than 30 s to stop, it exits with 1,
and the move still happens. The node that ran it waits for its turn again.

The node of --to must wait for the id. If it does not, as while its --only-if
fails, an embedded cluster refuses the move. On a server it is refused only if
the node is no member, or its --revision has to wait. Otherwise the child stops,
a node that waits starts it, and move exits with 1.`,
		Example: `  highlander move mailer
  highlander move mailer --to work-2`,
		Args: cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	to := cmd.Flags().String("to", "", "the node that is to run it: its name, or the part before #")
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
		Long: `Forget removes an id and its history from "highlander status" and the page, which
otherwise report it as having no holder. Stop it on all nodes first. If the id runs
again later, its fencing tokens go on growing. The name of a crontab is forgotten with
its jobs.`,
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
			if err := c.Forget(ctx, id); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s is forgotten\n", cli.OneLine(id))
			return err
		})
	}
	return cmd
}
