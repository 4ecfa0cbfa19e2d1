package main

import (
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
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

// trackRepeats makes the flags in adviceForRepeats, in cmd and its subcommands, note when a value replaces an
// earlier value.
func trackRepeats(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if adviceForRepeats[flag.Name] != "" {
			flag.Value = &trackedValue{Value: flag.Value, flag: flag}
		}
	})
	for _, sub := range cmd.Commands() {
		trackRepeats(sub)
	}
}

type trackedValue struct {
	pflag.Value
	flag       *pflag.Flag
	isRepeated bool
}

// Set implements [pflag.Value].
func (v *trackedValue) Set(value string) error {
	v.isRepeated = v.isRepeated || v.flag.Changed && value != v.String()
	return v.Value.Set(value)
}

// warnOfRepeats logs the flags that have lost a value. That is not an error, because the OPTIONS variable of a
// systemd unit may override a flag that the unit sets. The values are omitted, because a command may contain a secret.
func warnOfRepeats(flags *pflag.FlagSet, log *slog.Logger) {
	flags.Visit(func(flag *pflag.Flag) {
		if v, ok := flag.Value.(*trackedValue); ok && v.isRepeated {
			log.Warn("a flag is given more than once, and only the last value counts", "flag", "--"+flag.Name, "hint", adviceForRepeats[flag.Name])
		}
	})
}
