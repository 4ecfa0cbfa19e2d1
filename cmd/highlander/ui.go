package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/httpserver"
	"highlander/cmd/highlander/internal/target"
	"highlander/cron"
	"highlander/ui"
)

func newUICommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the cluster as a web page",
		Long: `Ui serves a page that shows whether the work is being done, and if not, why; where each
worker and scheduled job runs; and what has happened. The same facts are at /api/state
as JSON. It does not take part in the cluster.`,
		Example: `  highlander ui --cluster postgres://mailer@db.internal/jobs
  highlander ui --http 0.0.0.0:7980 --allow-move`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	addr := cmd.Flags().String("http", "127.0.0.1:7980", "the address to serve at; a port alone means 127.0.0.1")
	moves := cmd.Flags().Bool("allow-move", false, "let whoever opens the page by its IP address, or as localhost, move ids")
	jobs := cmd.Flags().Bool("allow-job-control", false, "let whoever opens the page by its IP address, or as localhost, run, stop, pause and resume jobs")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			options := ui.Options{Cluster: c.Name()}
			if *moves {
				options.Move = c.Move
			}
			if *jobs {
				options.Jobs = &cron.Client{Inspect: c.Inspect, Send: c.Send}
			}

			page := ui.New(func(ctx context.Context) (ui.View, error) {
				report, err := c.Inspect(ctx)
				return ui.ViewOf(report), err
			}, options)
			defer page.Close()
			ln, err := httpserver.Listen(ctx, *addr)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "http://%s/\n", ln.Addr())
			return httpserver.Serve(ctx, ln, page)
		})
	}
	return cmd
}
