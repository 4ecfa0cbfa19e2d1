package main

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
)

const joinCommands = "join the commands with &&"

// adviceForRepeats maps each flag that users may expect to be repeatable to advice on what to do instead.
var adviceForRepeats = map[string]string{
	"file":        "start one process for each file",
	"schedule":    "use a crontab with one line for each schedule",
	"only-if":     joinCommands,
	"health-cmd":  joinCommands,
	"health-url":  "use --health-cmd to check several URLs",
	"notify":      joinCommands,
	"on-failure":  joinCommands,
	"on-recovery": joinCommands,
}

// warnOfRepeats makes the flags in adviceForRepeats, in cmd and its subcommands, print a warning when a value
// replaces an earlier value. Repeating a flag is not an error, because the OPTIONS variable of a systemd unit
// may override a flag that the unit sets.
func warnOfRepeats(cmd *cobra.Command, stderr io.Writer) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if adviceForRepeats[flag.Name] != "" {
			flag.Value = repeatWarner{flag.Value, flag, stderr}
		}
	})
	for _, sub := range cmd.Commands() {
		warnOfRepeats(sub, stderr)
	}
}

type repeatWarner struct {
	pflag.Value
	flag   *pflag.Flag
	stderr io.Writer
}

// Set implements [pflag.Value]. The warning omits the values, because a command may contain a secret.
func (w repeatWarner) Set(value string) error {
	if w.flag.Changed && value != w.String() {
		_, _ = fmt.Fprintf(w.stderr, "%shighlander: --%s is given more than once, and only the last one counts; %s\n",
			cli.LinePrefix(w.stderr, slog.LevelWarn), w.flag.Name, adviceForRepeats[w.flag.Name])
	}
	return w.Value.Set(value)
}
