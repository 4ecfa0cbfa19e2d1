package main

import (
	"context"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/statusview"
	"highlander/cmd/highlander/internal/cli/target"
)

func newStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the work is being done, and if not, why",
		Long: `Status says whether the work is being done, and lists the problems, such as an id
without a holder, a crash loop, or a job that fails or hangs. Each problem shows
when it began, and the last error and output. Past failures, recent changes of
holder, the nodes and the ids follow. The column NEXT shows the host that would
take over each id.

Healthy jobs are summed up, and a set of a Go program is one row, followed by the
jobs that have problems. "highlander cron list" shows each job and its runs.
A long status repeats its verdict in the last line. --json has all details,
including the output of past failures and the fencing tokens.

Status does not join the cluster: it queries the server, or any node of an
embedded cluster. Without --strict or --check, it exits with 0 whenever the
cluster answers.`,
		Example: `  highlander status --cluster postgres://app@db/app

  highlander status --strict >/dev/null || echo 'work is not being done'
  highlander status --strict --check mailer || echo 'mailer is down or failing'
  highlander status --json | jq -r '.ids[] | select(.state == "vacant") | .id'`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	watch := cmd.Flags().Bool("watch", false, "keep running, and print again when something changes")
	check := cmd.Flags().String("check", "", "print one line about this `ID`, and exit with 1 if it has no holder")
	strict := cmd.Flags().Bool("strict", false, "exit with 1 if any problem is an error; with --check, only that id counts")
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
