package main

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
	"highlander/internal/base/async"
	"highlander/internal/connect/httpserver"
	"highlander/internal/connect/pagetoken"
	"highlander/ui"
)

func newUICommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Serve the status of the cluster as a web page",
		Long: `Ui serves the status page, which shows the same problems as "highlander status",
where each worker and job runs, and what has happened recently. The same data is
available as JSON at /api/state. Ui does not join the cluster.

Output, commands and buttons need the page's token. Ui makes one at each start and
prints a link with it, which the browser then remembers. HIGHLANDER_PAGE_TOKEN sets a
fixed token instead, which is not printed. A script or a proxy sends the token in the
header Highlander-Token. Each press of a button is logged on standard error with its
sender.`,
		Example: `  highlander ui --cluster postgres://app@db/app

  highlander ui --http 0.0.0.0:7980 --allow-move
  highlander ui --allow-job-control --allow-host ops.example.com`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	addr := cmd.Flags().String("http", "127.0.0.1:7980", "the `ADDRESS` to listen on; a port alone means 127.0.0.1")
	moves := cmd.Flags().Bool("allow-move", false, "add buttons that move an id")
	jobs := cmd.Flags().Bool("allow-job-control", false, "add buttons that run, stop, pause and resume a job, acknowledge its failure, and forget an id that has no holder")
	var hosts hostFlags
	hosts.add(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := hosts.check(*addr); err != nil {
			return err
		}
		token, err := pagetoken.FromEnv()
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		var inLink string
		if token == "" {
			token = rand.Text()
			inLink = "#token=" + token
		}
		log := new(logFlags).newLogger(cmd.ErrOrStderr())
		defer async.Flush(log, async.FlushTime)

		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			options := ui.Options{Cluster: c.Name(), AllowHosts: hosts.allowed, Logger: log}
			if *moves {
				options.Move = c.Move
			}
			if *jobs {
				options.Jobs = &cron.Client{Inspect: c.Inspect, Send: c.Send}
				options.Forget = c.Forget
			}

			page := ui.New(func(ctx context.Context) (ui.View, error) {
				report, err := c.Inspect(ctx)
				return ui.ViewOf(report), err
			}, options)
			defer page.Close()
			ln, err := node.ListenHTTP(ctx, *addr)
			if err != nil {
				return err
			}
			_, _ = fmt.Fprintf(cmd.OutOrStdout(), "http://%s/%s\n", ln.Addr(), inLink) // the page works without it
			return httpserver.Serve(ctx, ln, pagetoken.Require(token, page), hosts.allowed)
		})
	}
	return cmd
}
