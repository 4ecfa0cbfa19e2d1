package main

import (
	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/manpage"
)

// newManCommand returns the hidden command with which packages get their man pages.
func newManCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write the help of each command as a man page",
		Example: "  highlander man /usr/local/share/man/man1",
		Hidden:  true,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return manpage.Write(cmd.Root(), args[0])
		},
	}
}
