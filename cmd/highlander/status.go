package main

import (
	"context"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/statusview"
	"highlander/cmd/highlander/internal/target"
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
				return statusview.PrintCheck(ctx, c, cmd.OutOrStdout(), *check, *asJSON, *strict)
			case *watch:
				return statusview.Watch(ctx, c, cmd.OutOrStdout(), cmd.ErrOrStderr(), *asJSON)
			}
			return statusview.Print(ctx, c, cmd.OutOrStdout(), *asJSON, *strict)
		})
	}
	return cmd
}
