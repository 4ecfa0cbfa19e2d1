package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const joinCommands = "join the commands, as in 'FIRST && SECOND'"

// adviceForRepeats maps each flag that users may expect to be repeatable to advice on what to do instead.
var adviceForRepeats = map[string]string{
	"file":        "start one process for each file, each with its own --id",
	"schedule":    "use --file, with one line for each schedule",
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
	v.isRepeated = v.isRepeated || v.flag.Changed && value != v.String() && v.isInEffect()
	return v.Value.Set(value)
}

// isInEffect reports whether anything is lost if the current value is replaced. A file that does not exist
// is not, so the OPTIONS variable of a systemd unit can name another crontab than the unit's own.
func (v *trackedValue) isInEffect() bool {
	if v.flag.Name != "file" {
		return true
	}
	_, err := os.Stat(v.String())
	return !errors.Is(err, fs.ErrNotExist)
}

// checkRepeats returns an error for each flag that has lost a value. The values are omitted, because a command
// may contain a secret.
func checkRepeats(flags *pflag.FlagSet) (errs []error) {
	flags.Visit(func(flag *pflag.Flag) {
		if v, ok := flag.Value.(*trackedValue); ok && v.isRepeated {
			errs = append(errs, fmt.Errorf("--%s is given more than once, and only the last value would count; %s", flag.Name, adviceForRepeats[flag.Name]))
		}
	})
	return errs
}
