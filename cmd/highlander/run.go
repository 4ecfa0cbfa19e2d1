package main

import (
	"cmp"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/help"
	"highlander/cmd/highlander/internal/daemonclient"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
	"highlander/internal/ops/rollout"
)

func newRunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run --id ID [flags] -- COMMAND [ARG...]",
		Short: "Run a command to its end, on one host at a time",
		Example: `  # Each replica migrates in turn:
  highlander run --id migrate --cluster postgres://app@db/app \
    --restart no -- ./migrate

  # Exit with 75 if it is already running on any host:
  highlander run --id backup --wait 0 --restart no \
    --cluster postgres://app@db/app -- /usr/local/bin/backup`,
		Long: `Run waits until no other node runs the id, and then runs the command. When the
command has succeeded, or has failed too often, run exits with its exit code. The
next node that is waiting then runs the command too. For a command that should
always run, use "highlander serve", and for a schedule "highlander cron".

` + notifyHelp + "\n\n" + commandHelp,
		Annotations: help.UsualFlags("id", "cluster", "restart", "wait"),
	}
	addRunFlags(cmd, node.RunConfig{Restart: node.RestartOnFailure, PrivateOutput: true})
	return cmd
}

// commandHelp is the part of the help that run and serve share.
const commandHelp = `The command
-----------

The command is executed without a shell, and must stay in the foreground. It
inherits highlander's output and other open files, and its input unless that is a
terminal. HIGHLANDER_ID, HIGHLANDER_NODE and HIGHLANDER_TOKEN are added to its
environment. The token is a number that grows with each new holder.

At SIGINT, SIGTERM or the --stop-signal, or when its terminal is closed, highlander
stops the command, releases the lease and exits with the command's exit code. A
second SIGINT or SIGTERM kills the command. Other signals, such as SIGHUP and
SIGUSR1, are forwarded to the command's main process.

If highlander is killed or frozen, a second process kills the command and
everything that it forked, before another node takes over.`

// runFlags is the command line of "highlander run" and "highlander serve".
type runFlags struct {
	nodeFlags
	node.RunConfig // completed by parse

	whenDone   string
	shutdown   time.Duration
	stopSignal string
	signalMain bool
	checks     checkFlags
}

// addRunFlags makes cmd run a command. The subcommands run and serve differ only in their defaults.
func addRunFlags(cmd *cobra.Command, defaults node.RunConfig) {
	f := &runFlags{RunConfig: defaults}
	cmd.RunE = f.run
	set := cmd.Flags()
	set.SetInterspersed(false) // the flags of COMMAND are its own

	set.StringVar(&f.id, "id", "", "the `ID` of the work, the same on every host (required)")
	addClusterFlag(cmd)

	set.StringVar((*string)(&f.Restart), "restart", string(defaults.Restart), "`WHEN` to restart the command: on-failure, always or no")
	set.IntVar(&f.MaxRestarts, "max-restarts", highlander.DefaultMaxRestarts, "how many restarts are allowed in a row, or within 5s; one more failure hands the id over to another node")
	set.DurationVar(&f.Backoff, "backoff", defaults.Backoff, "after too many restarts, pause for up to this long and try again; 0 exits instead")
	set.StringVar(&f.whenDone, "when-done", "exit", "the `ACTION` when the command is done: exit, or hold to keep the id until this node stops, so that no other node runs the command")

	set.DurationVar(&f.Wait, "wait", 0, "give up after this long if another node holds the id; 0 does not wait (default: no limit)")
	set.IntVar(&f.ConflictExitCode, "conflict-exit-code", cli.ExitHeld, "exit code when --wait gives up")

	set.DurationVar(&f.shutdown, "shutdown", highlander.DefaultShutdown, "time from the stop signal to SIGKILL")
	set.StringVar(&f.stopSignal, "stop-signal", "TERM", "the `SIGNAL` that stops the command; it also stops highlander")
	set.BoolVar(&f.signalMain, "signal-main", false, "send the stop signal to the main process first, and to the other processes when it has exited")
	set.IntVar(&f.StopExitCode, "stop-exit-code", 0, "exit code instead of 0 when a signal stops highlander (default: 143, or 0 with --restart always or --when-done hold)")

	f.checks.add(set, "the command", "an unhealthy command is stopped and restarted, on another node if there is a standby")
	f.alarm.add(set, "a crash loop begins, when the command fails with --restart no")
	set.BoolVar(&f.PrivateOutput, "private-output", defaults.PrivateOutput, "keep the last output of a failed command out of the cluster, its status and the messages")
	f.placement.add(set)
	set.StringVar(&f.Revision, "revision", "", "the `NAME` of this release, such as its commit; a new release is tried at once, and /readyz passes when it has run for "+rollout.TrialTime.String()+" and is healthy")

	set.StringVar(&f.Events, "events", "", eventsUsage)
	set.StringVar(&f.http, "http", "", httpUsage)
	f.hosts.add(set)
	f.addService(set)
	f.log.add(set)
}

func (f *runFlags) run(cmd *cobra.Command, args []string) error {
	if runtime.GOOS == "windows" {
		return fmt.Errorf("%s does not work on Windows yet; a Go program can use the library there", cmd.Name())
	}
	if err := f.parse(cmd, args); err != nil {
		return err
	}
	// A command that only takes its turn may be meant to leave work behind on every host, as
	// "docker compose up -d" does in a rolling deploy.
	switch {
	case f.Restart == node.RestartAlways, cmd.Name() == "serve" && !f.HoldWhenDone:
		f.refuse(daemonclient.CheckWorker(f.ID, args))
	case f.HoldWhenDone:
		f.refuse(daemonclient.CheckHeld(f.ID, args))
	}
	f.Work = problems.Command
	if cmd.Name() == "serve" || f.Restart == node.RestartAlways { // two ways to run a worker
		f.Work = problems.Worker
	}
	// A script must not take unfinished work for done. For a worker, and for a node that holds its id when it is
	// done, a signal is the normal end.
	if f.Work == problems.Command && !f.HoldWhenDone && !cmd.Flags().Changed("stop-exit-code") {
		f.StopExitCode = 128 + int(syscall.SIGTERM)
	}
	return f.withNode(cmd, func(cfg node.Config) error { return node.Run(cmd.Context(), cfg, f.RunConfig) })
}

// parse validates the flags and the command. Its errors are usage errors.
func (f *runFlags) parse(cmd *cobra.Command, args []string) error {
	if f.whenDone == "hold" && !cmd.Flags().Changed("restart") { // a command that always restarts is never done
		f.Restart = node.RestartOnFailure
	}
	f.WaitLimited = cmd.Flags().Changed("wait")
	f.Wait = min(f.Wait, hooks.LongestDuration)
	f.shutdown = min(f.shutdown, hooks.LongestDuration)

	err := cmp.Or(
		checkSwallowedFlags(cmd),
		checkID(cmd, f.id),
		checkLateCluster(cmd, args),
		f.checkValues(cmd),
		f.checkRevision(cmd),
		f.log.check(),
		checkNotNegative(cmd.Flags()),
		f.checks.parse(cmd.Flags()),
		f.placement.parse(cmd.Flags()),
		f.alarm.parse(cmd.Flags()),
	)
	if err != nil {
		return err
	}

	f.ID = f.id
	f.HoldWhenDone = f.whenDone == "hold"
	f.Checks = f.checks.CheckConfig
	f.Placement = f.placement.options
	return f.parseCommand(cmd, args)
}

func (f *runFlags) checkValues(cmd *cobra.Command) error {
	switch {
	case f.Restart != node.RestartOnFailure && f.Restart != node.RestartAlways && f.Restart != node.RestartNo:
		return cli.UsageErrorf("--restart %q: on-failure, always and no are allowed", f.Restart)
	case f.whenDone != "exit" && f.whenDone != "hold":
		return cli.UsageErrorf("--when-done %q: exit and hold are allowed", f.whenDone)
	case f.shutdown <= 0:
		return cli.UsageErrorf("--shutdown %v: it must be above zero", f.shutdown)
	case f.ConflictExitCode < 0 || f.ConflictExitCode > 255:
		return cli.UsageErrorf("--conflict-exit-code %d: 0 to 255 are allowed", f.ConflictExitCode)
	case f.StopExitCode < 0 || f.StopExitCode > 255:
		return cli.UsageErrorf("--stop-exit-code %d: 0 to 255 are allowed", f.StopExitCode)
	case cmd.Flags().Changed("conflict-exit-code") && !f.WaitLimited:
		return cli.UsageErrorf("--conflict-exit-code has no effect without --wait")
	}
	return nil
}

func (f *runFlags) checkRevision(cmd *cobra.Command) error {
	isForbidden := func(r rune) bool { return r <= ' ' || r > '~' }
	switch {
	case !cmd.Flags().Changed("revision"):
	case f.Revision == "" || len(f.Revision) > rollout.MaxLen || strings.ContainsFunc(f.Revision, isForbidden):
		return cli.UsageErrorf("--revision %.110q: 1 to %d ASCII characters without spaces are allowed", f.Revision, rollout.MaxLen)
	case f.Restart == node.RestartAlways:
	case cmd.Name() == "run":
		return cli.UsageErrorf("--revision is for a worker, not for --restart %s; use \"highlander serve\"", f.Restart)
	case cmd.Flags().Changed("restart"):
		return cli.UsageErrorf("--revision is for a worker, not for --restart %s; leave out one of the two flags", f.Restart)
	default:
		return cli.UsageErrorf("--revision is for a worker, not for --when-done hold; leave out one of the two flags")
	}
	return nil
}

func (f *runFlags) parseCommand(cmd *cobra.Command, args []string) error {
	stopSignal, err := parseStopSignal(f.stopSignal)
	if err != nil {
		return err
	}
	if len(args) == 0 {
		return cli.UsageErrorf("the command is missing; write it after --, as in: %s --id ID -- COMMAND", cmd.CommandPath())
	}
	// The program may be on the very volume for which --only-if waits.
	if _, err := exec.LookPath(args[0]); err != nil && f.checks.OnlyIfArgs == nil {
		return cli.UsageErrorf("the command cannot be run: %w", err)
	}

	f.Command = guard.Command{
		Path:       args[0],
		Args:       args,
		StopSignal: stopSignal,
		SignalMain: f.signalMain,
		Shutdown:   f.shutdown,
	}
	return nil
}
