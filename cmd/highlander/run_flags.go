package main

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
)

// longestDuration stands in for longer ones, so that adding a margin cannot overflow.
const longestDuration = 100 * 365 * 24 * time.Hour

const eventsUsage = "append the events to this file, a JSON object a line"

// restartPolicy is a value of --restart.
type restartPolicy string

const (
	restartOnFailure restartPolicy = "on-failure"
	restartAlways    restartPolicy = "always"
	restartNo        restartPolicy = "no"
)

// runFlags is the command line of "highlander run". It does not change once the node starts.
type runFlags struct {
	nodeFlags
	restart     restartPolicy
	maxRestarts int
	backoff     time.Duration
	whenDone    string

	wait             time.Duration
	waitLimited      bool // --wait was given
	conflictExitCode int

	stopExitCode int
	shutdown     time.Duration
	stopSignal   string
	signalMain   bool

	checks checkFlags

	events string

	// Set by parse.
	command   guard.Command
	onFailure []string // nil without the flag
}

func addRunFlags(cmd *cobra.Command) *runFlags {
	f := new(runFlags)
	set := cmd.Flags()
	set.SetInterspersed(false) // the flags of COMMAND are its own

	set.StringVar(&f.id, "id", "", "one of the nodes with the same id runs the command (required)")
	addClusterFlag(cmd)

	set.StringVar((*string)(&f.restart), "restart", string(restartOnFailure), "when a command that ended is run again: on-failure, always or no")
	set.IntVar(&f.maxRestarts, "max-restarts", highlander.DefaultMaxRestarts, "how many restarts in a row, or within 5 s; one more failure gives the id to another node")
	set.DurationVar(&f.backoff, "backoff", 0, "after too many restarts, pause for up to this long and try again instead of exiting")
	set.StringVar(&f.whenDone, "when-done", "exit", "what to do when the command is done: exit, or hold the id so that no node runs it again")

	set.DurationVar(&f.wait, "wait", 0, "give up after this long if another node holds the id; 0 does not wait (default: wait for ever)")
	set.IntVar(&f.conflictExitCode, "conflict-exit-code", cli.ExitHeld, "exit code when --wait gives up")

	set.DurationVar(&f.shutdown, "shutdown", highlander.DefaultShutdown, "how long the command may take from the stop signal to SIGKILL")
	set.StringVar(&f.stopSignal, "stop-signal", "TERM", "the `SIGNAL` that stops the command; it also stops highlander")
	set.BoolVar(&f.signalMain, "signal-main", false, "send the stop signal to the main process first, and to the others when that has ended")
	set.IntVar(&f.stopExitCode, "stop-exit-code", 0, "exit code instead of 0 when a signal stops highlander, so that a job that was cut short or never ran does not count as done")

	f.checks.add(set, "the command", "an unhealthy command is stopped and moves")
	addOnFailureFlag(set, "a crash loop begins, or the command fails with --restart no")
	f.placement.add(set)

	set.StringVar(&f.events, "events", "", eventsUsage)
	set.StringVar(&f.http, "http", "", "serve a page of the cluster, /metrics, /healthz, /readyz and /holder at this address, such as 127.0.0.1:7980")
	f.addService(set)
	f.log.add(set)
	return f
}

// parse validates the flags and the command. Its errors are usage errors.
func (f *runFlags) parse(cmd *cobra.Command, args []string) error {
	f.waitLimited = cmd.Flags().Changed("wait")
	f.wait = min(f.wait, longestDuration)
	f.shutdown = min(f.shutdown, longestDuration)

	err := cmp.Or(
		checkSwallowedFlags(cmd),
		checkCutFlag(cmd, args),
		checkID(cmd, f.id),
		checkLateCluster(cmd, args),
		f.checkValues(cmd),
		f.log.check(),
		checkNotNegative(cmd.Flags()),
		f.checks.parse(cmd.Flags()),
		f.placement.parse(cmd.Flags()),
	)
	if err != nil {
		return err
	}
	if f.onFailure, err = parseCheckCommand(cmd.Flags().Lookup("on-failure")); err != nil {
		return err
	}
	return f.parseCommand(args)
}

// checkNotNegative refuses a negative value for any number or duration.
func checkNotNegative(set *pflag.FlagSet) (err error) {
	set.Visit(func(flag *pflag.Flag) {
		kind, value := flag.Value.Type(), flag.Value.String()
		if err == nil && (kind == "int" || kind == "duration") && strings.HasPrefix(value, "-") {
			err = cli.UsageErrorf("--%s %s: it must not be negative", flag.Name, value)
		}
	})
	return err
}

func (f *runFlags) checkValues(cmd *cobra.Command) error {
	switch {
	case f.restart != restartOnFailure && f.restart != restartAlways && f.restart != restartNo:
		return cli.UsageErrorf("--restart %q: on-failure, always and no are allowed", f.restart)
	case f.whenDone != "exit" && f.whenDone != "hold":
		return cli.UsageErrorf("--when-done %q: exit and hold are allowed", f.whenDone)
	case f.shutdown <= 0:
		return cli.UsageErrorf("--shutdown %v: it must be above zero", f.shutdown)
	case f.conflictExitCode < 0 || f.conflictExitCode > 255:
		return cli.UsageErrorf("--conflict-exit-code %d: 0 to 255 are allowed", f.conflictExitCode)
	case f.stopExitCode < 0 || f.stopExitCode > 255:
		return cli.UsageErrorf("--stop-exit-code %d: 0 to 255 are allowed", f.stopExitCode)
	case cmd.Flags().Changed("conflict-exit-code") && !f.waitLimited:
		return cli.UsageErrorf("--conflict-exit-code has no effect without --wait")
	}
	return nil
}

func parseStopSignal(name string) (syscall.Signal, error) {
	sig, ok := guard.ParseStopSignal(name)
	if !ok {
		return 0, cli.UsageErrorf("--stop-signal %q: TERM, INT, QUIT, HUP, USR1, USR2, WINCH, ALRM and their numbers are allowed", name)
	}
	return sig, nil
}

func (f *runFlags) parseCommand(args []string) error {
	stopSignal, err := parseStopSignal(f.stopSignal)
	if err != nil {
		return err
	}
	if len(args) == 0 {
		return cli.UsageErrorf("the command is missing; write it after --, as in: highlander run --id ID -- COMMAND")
	}
	// The program may be on the very volume for which --only-if waits.
	if _, err := exec.LookPath(args[0]); err != nil && f.checks.OnlyIfArgs == nil {
		return cli.UsageErrorf("the command cannot be run: %w", err)
	}

	// Getwd prefers $PWD, which keeps a symbolic link such as /srv/app/current in the name.
	// After an error, the command inherits the directory.
	dir, _ := os.Getwd()
	f.command = guard.Command{
		Path:       args[0],
		Args:       args,
		Dir:        dir,
		StopSignal: stopSignal,
		SignalMain: f.signalMain,
		Shutdown:   f.shutdown,
	}
	return nil
}

// childSpec returns the specification of the child that runs the command.
func (f *runFlags) childSpec(service highlander.Service) highlander.ChildSpec {
	// Transient also serves --restart no: a command that was killed with its guard did not
	// end by itself and is run again, which Temporary would not do.
	restart := highlander.Transient
	if f.restart == restartAlways {
		restart = highlander.Permanent
	}
	return highlander.ChildSpec{
		ID:          f.id,
		Service:     service,
		Restart:     restart,
		Shutdown:    f.shutdown + node.KillMargin,
		MaxRestarts: cmp.Or(f.maxRestarts, -1), // zero would be the default
	}
}

// options returns the options that follow from the flags alone.
func (f *runFlags) options() []highlander.Option {
	opts := append([]highlander.Option{highlander.WithBackoff(f.backoff)}, f.placement.options...)
	if f.waitLimited {
		opts = append(opts, highlander.WithMaxWait(f.wait))
	}
	if f.whenDone == "exit" {
		opts = append(opts, highlander.WithReleaseWhenDone())
	}
	return opts
}
