package main

import (
	"context"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/node"
	"highlander/internal/demo"
)

func newDemoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch three local nodes recover from faults",
		Long: `Demo starts three nodes on this machine, all with the same worker. It stops the
holder, kills the next holder with SIGKILL, and then splits and heals the network.
It prints how long the worker took to move each time, and exits with an error if
a step fails or takes too long.

With --ui it serves a page on which you can kill, freeze and disconnect the nodes
yourself. They then run two workers and a job that is due every three seconds.`,
		Example: `  highlander demo
  highlander demo --ui`,
		Args: cobra.NoArgs,
	}
	onPage := cmd.Flags().Bool("ui", false, "serve an interactive page until Ctrl-C")
	addr := cmd.Flags().String("http", "127.0.0.1:7980", "serve the interactive page at `ADDRESS`; implies --ui")
	var hosts hostFlags
	hosts.add(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := hosts.check(*addr); err != nil {
			return err
		}
		if *onPage || cmd.Flags().Changed("http") || len(hosts.allowed) > 0 {
			return untilSignal(cmd.Context(), func(ctx context.Context) error {
				ln, err := node.ListenHTTP(ctx, *addr)
				if err != nil {
					return err
				}
				return demo.PlayOnPage(ctx, ln, hosts.allowed, cmd.OutOrStdout())
			})
		}
		return untilSignal(cmd.Context(), func(ctx context.Context) error { return demo.Play(ctx, cmd.OutOrStdout()) })
	}
	return cmd
}
