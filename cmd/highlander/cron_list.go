package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli/statusview"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/internal/crontab/cronline"
)

func newCronListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [ID...] [flags]",
		Short: "Show the jobs, their next ticks and their last results",
		Long: `List prints each job with its next tick and its last run, and then the last ten
results and the last failure of each. Ticks are in the job's time zone. An ID may
be a job, the name of a crontab, or a set of a Go program.

A set is one row, followed by up to ten jobs that have problems. Give its ID for a
row of each job, and the ID of a job for its results. --json has all jobs.`,
		Example: `  highlander cron list
  highlander cron list shop/backup --json | jq '.jobs[0].results[0].outcome'`,
	}
	addClusterFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			report, err := c.Inspect(ctx)
			if err != nil {
				return err
			}
			for _, id := range ids {
				if !statusview.IsJobOrCrontab(report, id) {
					return notListed(report, id)
				}
			}

			list := statusview.NewJobList(report, ids, time.Now())
			if *asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(list)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), list.Text())
			return err
		})
	}
	return cmd
}

// notListed returns the error for an id that is no job, or is not yet the id of its line.
func notListed(report highlander.Report, id string) error {
	for _, former := range report.IDs {
		if cronline.OriginOf(former.Checkpoint).Becomes(id) {
			return fmt.Errorf("%.80q is listed as %.80q until its run has ended", id, former.ID)
		}
	}
	return noSuchJob(id)
}

func noSuchJob(id string) error {
	return fmt.Errorf(`the cluster has no job %.80q; "highlander cron list" shows the jobs, and those of a named crontab or a set are NAME/ID`, id)
}
