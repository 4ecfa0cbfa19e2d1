package main

import (
	"context"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/demo"
)

func newDemoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch a take-over: three nodes, kill -9, a netsplit, with timings",
		Long: `Demo starts three node processes on loopback, which wrap the same child. It stops
the node that runs it, kills the next one with SIGKILL, cuts the network between
the nodes and heals it, and prints how long each take-over took. It exits with
an error if a take-over fails or takes too long.

With --ui it serves a page on which you kill, freeze and cut off the nodes, which
run two workers and a job that is due every three seconds.`,
		Example: `  highlander demo
  highlander demo --ui`,
		Args: cobra.NoArgs,
	}
	onPage := cmd.Flags().Bool("ui", false, "serve a page with buttons, until Ctrl-C")
	addr := cmd.Flags().String("http", "127.0.0.1:7980", "the address of the page")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *onPage || cmd.Flags().Changed("http") {
			return untilSignal(cmd.Context(), func(ctx context.Context) error { return demo.PlayOnPage(ctx, *addr, cmd.OutOrStdout()) })
		}
		return untilSignal(cmd.Context(), func(ctx context.Context) error { return demo.Play(ctx, cmd.OutOrStdout()) })
	}
	return cmd
}
