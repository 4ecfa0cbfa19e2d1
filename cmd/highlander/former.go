package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
)

// formerCommands returns the hidden subcommands of earlier builds.
func formerCommands() []*cobra.Command {
	return []*cobra.Command{
		removedCommand("bench", `run "go run ./bench" in a checkout`),
		removedCommand("witness", "there is no quorum mode; for never two holders, name a server in --cluster, such as an etcd on the same hosts"),
		{
			Use:    "version",
			Hidden: true,
			Args:   cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), "highlander version", cmd.Root().Version)
				return err
			},
		},
	}
}

func removedCommand(name, instead string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return cli.UsageErrorf("the command %q was removed: %s", name, instead)
		},
	}
}
