package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
)

// This file has the rules for flag values that several subcommands share.

const eventsUsage = "append this node's events to `FILE`, one JSON object per line"

const httpUsage = "serve the status page, /metrics, /healthz, /readyz and /holder at `ADDRESS`: 7980 for loopback, :7980 for all interfaces"

// flagError says what is allowed for a flag. Other errors are clear as they are.
func flagError(_ *cobra.Command, err error) error {
	var value *pflag.InvalidValueError
	if !errors.As(err, &value) {
		return err
	}
	allowed := map[string]string{
		"bool":     "true and false are allowed",
		"duration": "a duration such as 5s, 500ms or 1m30s is allowed",
		"int":      "a whole number is allowed",
		"time":     "a time such as 2027-03-01T02:30:00+01:00 is allowed",
	}[value.GetFlag().Value.Type()]
	return fmt.Errorf("--%s %q: %s", value.GetFlag().Name, value.GetValue(), cmp.Or(allowed, "debug, info, warn and error are allowed"))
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

func parseStopSignal(name string) (syscall.Signal, error) {
	sig, ok := guard.ParseStopSignal(name)
	if !ok {
		return 0, cli.UsageErrorf("--stop-signal %q: TERM, INT, QUIT, HUP, USR1, USR2, WINCH, ALRM and their numbers are allowed", name)
	}
	return sig, nil
}
