package main

import (
	"strings"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/help"
)

func init() { cobra.EnableCommandSorting = false } // the help lists the usual commands first

// addGroup adds commands that the help lists under a title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// printHelp prints a first look for "COMMAND --help", and everything for "help COMMAND".
func printHelp(cmd *cobra.Command, _ []string) {
	text := help.Whole
	if cmd.Flags().Changed("help") {
		text = help.FirstLook
	}
	cmd.Print(text(cmd, help.Width(cmd.OutOrStdout())))
}

// setUpHelp replaces cobra's help. Call it when root has its commands.
func setUpHelp(root *cobra.Command) {
	root.SetHelpFunc(printHelp)
	root.InitDefaultHelpFlag() // or "--help serve" takes serve for the flag's value
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "help" {
			cmd.PreRunE = checkHelpTopic
		}
	}
}

// checkHelpTopic refuses an unknown topic, for which cobra would print the top-level help.
func checkHelpTopic(cmd *cobra.Command, args []string) error {
	root := cmd.Root()
	if topic, _, _ := root.Find(args); len(args) == 0 || topic != root {
		return nil
	}
	var topics []string
	for _, topic := range help.DocumentedCommands(root) {
		topics = append(topics, topic.Name())
	}
	return cli.UsageErrorf("help %.60q: the topics are %s", args[0], strings.Join(topics, ", "))
}

// newManCommand returns the hidden command with which packages get their man pages.
func newManCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write the help of each command as a man page",
		Example: "  highlander man /usr/local/share/man/man1",
		Hidden:  true,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return help.WriteManPages(cmd.Root(), args[0])
		},
	}
}
