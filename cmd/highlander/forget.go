package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/target"
)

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
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s is forgotten\n", oneLine(id))
			return err
		})
	}
	return cmd
}
