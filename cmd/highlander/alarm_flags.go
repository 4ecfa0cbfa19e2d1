package main

import (
	"fmt"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/ops/alarm"
)

// alarmFlags name the commands that send messages.
type alarmFlags struct{ node.AlarmConfig }

// add adds the flags. Their help names the failures that are reported at once.
func (f *alarmFlags) add(set *pflag.FlagSet, when string) {
	set.String("on-failure", "", fmt.Sprintf("shell `COMMAND` that runs on one node when %s, or when any other error in \"highlander status\" has lasted for %v; it gets a description in HIGHLANDER_MESSAGE, and is killed after %v",
		when, alarm.ReportAfter, node.AlarmTimeout))
	set.String("on-recovery", "", "shell `COMMAND` that runs on one node when a problem that --on-failure reported is over")
}

// parse validates the flags. Its errors are usage errors.
func (f *alarmFlags) parse(set *pflag.FlagSet) (err error) {
	if f.OnFailure, err = parseCheckCommand(set.Lookup("on-failure")); err != nil {
		return err
	}
	if f.OnRecovery, err = parseCheckCommand(set.Lookup("on-recovery")); err != nil {
		return err
	}
	if f.OnRecovery != nil && f.OnFailure == nil {
		return cli.UsageErrorf("--on-recovery has no effect without --on-failure")
	}
	return nil
}
