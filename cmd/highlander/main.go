// Command highlander runs a program on exactly one node of a cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/manpage"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/async"
	"highlander/internal/base/release"
	"highlander/internal/base/safeerr"
	"highlander/internal/fleet"
)

func main() {
	guard.Main(target.OpenStore)
	fleet.Main(nil, nil)
	os.Exit(execute(os.Args[1:], os.Stdout, os.Stderr))
}

// execute runs one command line and returns the exit code.
func execute(args []string, stdout, stderr io.Writer) int {
	configCode, err := cli.TakeConfigExitCode()
	if err != nil {
		printError(stderr, err, args)
		return cli.ExitUsage
	}

	root := newRootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	isUsage := true // until flags and arguments have been checked
	root.PersistentPreRun = func(*cobra.Command, []string) { isUsage = false }
	cmd, err := root.ExecuteC()
	if err == nil {
		return 0
	}
	if isUsage {
		err = cli.UsageErrorf("%w; see %s --help", err, cmd.CommandPath())
	}
	code := cli.ExitFailure
	if exit := new(cli.ExitError); errors.As(err, &exit) {
		code, err = exit.Code, exit.Err
		if exit.IsBadSetting() {
			code = configCode
		}
	}
	if err != nil {
		async.Call(func() { printError(stderr, err, args) }, async.FlushTime)
	}
	return code
}

// printError prints err in one line, or each error of a [cli.ErrorList] in its own.
func printError(w io.Writer, err error, args []string) {
	list := cli.ErrorList{err}
	errors.As(err, &list)
	for _, err := range list {
		_, _ = fmt.Fprintln(w, cli.LinePrefix(w, slog.LevelError)+"highlander:", cli.OneLine(safeerr.HidePasswords(strings.TrimPrefix(err.Error(), "highlander: "), args...)))
	}
}

// quietLog drops everything.
var quietLog = slog.New(slog.DiscardHandler)

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "highlander",
		Short: "Run a program on one node of a cluster at a time",
		Long: `Highlander runs a program on one node of a cluster at a time. Start the same
command on every host. The node that has the lease, the holder, runs the program.
The other nodes are standbys, and one of them takes over when the holder stops or
fails.`,
		Example: `  highlander serve --id hello -- sh -c 'while :; do date; sleep 1; done'
  highlander status
  highlander demo`,
		Version:       release.Name(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cmd.SetOut(cmd.ErrOrStderr())
			return &cli.ExitError{Code: cli.ExitUsage, Err: cmd.Help()}
		},
	}
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(newServeCommand(), newRunCommand(), newStatusCommand(), newMoveCommand(), newForgetCommand(), newUICommand(), newDemoCommand(), newSchemaCommand(), newClustersHelp(), newManCommand())
	root.AddCommand(newCronCommand(), newElectCommand(), newCopyCommand())
	root.AddCommand(formerCommands()...)
	return root
}

// untilSignal calls f with a context that ends at SIGINT or SIGTERM. A second signal ends the
// program at once.
func untilSignal(ctx context.Context, f func(context.Context) error) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	err := f(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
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
			return manpage.Write(cmd.Root(), args[0])
		},
	}
}

// formerCommands returns the hidden subcommands of earlier builds.
func formerCommands() []*cobra.Command {
	return []*cobra.Command{
		removedCommand("bench", `run "go run ./bench" in a checkout`),
		removedCommand("witness", "nodes do not vote; for never two holders, name a server in --cluster, such as an etcd on the same hosts"),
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
