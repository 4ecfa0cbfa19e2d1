package main

import (
	"cmp"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/async"
)

// restartPolicy is a value of --restart.
type restartPolicy string

const (
	restartOnFailure restartPolicy = "on-failure"
	restartAlways    restartPolicy = "always"
	restartNo        restartPolicy = "no"
)

// runFlags is the command line of "highlander run". It does not change after parse.
type runFlags struct {
	id          string
	restart     restartPolicy
	shutdown    time.Duration
	maxRestarts int
	whenDone    string
	events      string
	http        string
	logFormat   string
	logLevel    slog.Level

	command guard.Command // set by parse
}

func addRunFlags(cmd *cobra.Command) *runFlags {
	f := new(runFlags)
	set := cmd.Flags()
	set.SetInterspersed(false) // the flags of COMMAND are its own

	set.StringVar(&f.id, "id", "", "one of the nodes with the same id runs the command (required)")
	addClusterFlag(cmd)

	set.StringVar((*string)(&f.restart), "restart", string(restartOnFailure), "when a command that ended is run again: on-failure, always or no")
	set.IntVar(&f.maxRestarts, "max-restarts", highlander.DefaultMaxRestarts, "how many restarts within 5 s; one more gives the id to another node")
	set.StringVar(&f.whenDone, "when-done", "exit", "what to do when the command is done: exit, or hold the id so that no node runs it again")

	set.DurationVar(&f.shutdown, "shutdown", highlander.DefaultShutdown, "how long the command may take from SIGTERM to SIGKILL")

	set.StringVar(&f.events, "events", "", "append the events to this file, a JSON object a line")
	set.StringVar(&f.http, "http", "", "serve a page of the cluster, /metrics, /healthz, /readyz and /holder at this address, such as 127.0.0.1:7980")
	set.StringVar(&f.logFormat, "log-format", "text", "format of the log on standard error: text or json")
	set.TextVar(&f.logLevel, "log-level", slog.LevelInfo, "lowest `LEVEL` that is logged: debug, info, warn or error")
	return f
}

// parse validates the flags and the command. Its errors are usage errors.
func (f *runFlags) parse(cmd *cobra.Command, args []string) error {
	if err := checkID(cmd, f.id); err != nil {
		return err
	}
	if err := f.checkValues(); err != nil {
		return err
	}
	return f.parseCommand(args)
}

func checkID(cmd *cobra.Command, id string) error {
	if !cmd.Flags().Changed("id") {
		return usageErrorf("--id is missing; write it before the command, as in: highlander run --id ID -- COMMAND")
	}
	if err := highlander.ValidateID(id); err != nil {
		return usageErrorf("--id: %w", err)
	}
	return nil
}

func (f *runFlags) checkValues() error {
	switch {
	case f.restart != restartOnFailure && f.restart != restartAlways && f.restart != restartNo:
		return usageErrorf("--restart %q: on-failure, always and no are allowed", f.restart)
	case f.whenDone != "exit" && f.whenDone != "hold":
		return usageErrorf("--when-done %q: exit and hold are allowed", f.whenDone)
	case f.shutdown <= 0:
		return usageErrorf("--shutdown %v: it must be above zero", f.shutdown)
	case f.maxRestarts < 0:
		return usageErrorf("--max-restarts %d: it must not be negative", f.maxRestarts)
	case f.logFormat != "text" && f.logFormat != "json":
		return usageErrorf("--log-format %q: text and json are allowed", f.logFormat)
	}
	return nil
}

func (f *runFlags) parseCommand(args []string) error {
	if len(args) == 0 {
		return usageErrorf("the command is missing; write it after --, as in: highlander run --id ID -- COMMAND")
	}
	path, err := exec.LookPath(args[0])
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return usageErrorf("the command cannot be run: %w", err)
	}
	f.command = guard.Command{Path: path, Args: args, Shutdown: f.shutdown}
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
		Shutdown:    f.shutdown + killMargin,
		MaxRestarts: cmp.Or(f.maxRestarts, -1), // zero would be the default
	}
}

// options returns the options that follow from the flags alone.
func (f *runFlags) options() []highlander.Option {
	var opts []highlander.Option
	if f.whenDone == "exit" {
		opts = append(opts, highlander.WithReleaseWhenDone())
	}
	return opts
}

// newLogger returns a logger that never blocks, and keeps highlander alive when the reader
// of the log has gone. Flush it at the end.
func (f *runFlags) newLogger(w io.Writer) *slog.Logger {
	// Caught and dropped, not ignored: the command would inherit that.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	opts := &slog.HandlerOptions{Level: f.logLevel}
	if f.logFormat == "json" {
		return async.Logger(slog.New(slog.NewJSONHandler(w, opts)))
	}
	return async.Logger(slog.New(slog.NewTextHandler(w, opts)))
}
