package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cronhost"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
)

// jobFlags are the flags that a comment in a crontab can also set for one job.
type jobFlags struct {
	zoneName   string
	overlap    bool
	maxLate    time.Duration
	timeout    time.Duration
	drain      time.Duration
	shutdown   time.Duration
	signalName string
	retries    int
	retryDelay time.Duration
	rerun      bool
	rawOutput  bool
	private    bool

	// Set by parse.
	zone       *time.Location
	zoneGiven  bool
	stopSignal syscall.Signal
}

func defaultJobFlags() jobFlags {
	return jobFlags{
		zoneName:   "UTC",
		zone:       time.UTC,
		drain:      cron.DefaultDrain,
		shutdown:   highlander.DefaultShutdown,
		signalName: "TERM",
		retryDelay: cron.DefaultRetryDelay,
	}
}

// add defines the flags, with the current values as their defaults.
func (f *jobFlags) add(set *pflag.FlagSet) {
	set.StringVar(&f.zoneName, "zone", f.zoneName, "the time `ZONE` of schedules without CRON_TZ, such as Europe/Berlin or local")
	set.BoolVar(&f.overlap, "overlap", f.overlap, "start a run even if earlier runs of the job are in progress, up to 10 at once")
	set.DurationVar(&f.maxLate, "max-late", f.maxLate, "record a tick as missed if it would start later than this (default: on a later day, unless the job runs at least hourly)")
	set.DurationVar(&f.timeout, "timeout", f.timeout, "stop a run after this long (default: no limit)")
	set.DurationVar(&f.drain, "drain", f.drain, "how long a run may continue when its node stops or the job is moved, before it gets the stop signal")
	set.DurationVar(&f.shutdown, "shutdown", f.shutdown, "time from the stop signal to SIGKILL")
	set.StringVar(&f.signalName, "stop-signal", f.signalName, "the `SIGNAL` that stops a run")
	set.IntVar(&f.retries, "retries", f.retries, "how many times to retry a run that failed or timed out; no retry starts once the next tick is due")
	set.DurationVar(&f.retryDelay, "retry-delay", f.retryDelay, "the delay before the first retry; it doubles with each further retry")
	set.BoolVar(&f.rerun, "rerun", f.rerun, "start an interrupted run again; only for idempotent jobs")
	set.BoolVar(&f.rawOutput, "raw-output", f.rawOutput, "pass the output of a crontab's jobs through unchanged, instead of logging it")
	set.BoolVar(&f.private, "private-output", f.private, "keep the command and the last output of a job out of the cluster, its status and the messages")
}

// parse validates the flags. Its errors are usage errors.
func (f *jobFlags) parse(set *pflag.FlagSet) (err error) {
	if err := cmp.Or(checkNotNegative(set), f.checkValues(set)); err != nil {
		return err
	}
	f.drain = min(f.drain, hooks.LongestDuration)
	f.shutdown = min(f.shutdown, hooks.LongestDuration)

	if set.Changed("zone") {
		f.zoneGiven = true
		if f.zone, err = parseZone(f.zoneName); err != nil {
			return err
		}
	}
	f.stopSignal, err = parseStopSignal(f.signalName)
	return err
}

func (f *jobFlags) checkValues(set *pflag.FlagSet) error {
	switch {
	case f.shutdown <= 0:
		return cli.UsageErrorf("--shutdown %v: it must be above zero", f.shutdown)
	case f.retryDelay <= 0:
		return cli.UsageErrorf("--retry-delay %v: it must be above zero", f.retryDelay)
	case set.Changed("retry-delay") && !set.Changed("retries") && f.retries == 0:
		return cli.UsageErrorf("--retry-delay has no effect without --retries")
	case set.Changed("max-late") && f.maxLate == 0: // it could mean "never late" or "no limit"
		return cli.UsageErrorf("--max-late 0s: every run starts a little late; give a limit such as 1m, or leave the flag out")
	}
	return nil
}

// newLineJob returns the job for a line of a crontab. It is a [cronhost.File.NewJob].
func (f *jobFlags) newLineJob(zone *time.Location, words []string) (cronhost.Job, error) {
	line := *f
	line.zone = zone
	if err := line.override(words); err != nil {
		return cronhost.Job{}, err
	}
	return line.newJob(), nil
}

// override sets the flags that the comments above a job have.
func (f *jobFlags) override(words []string) error {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	f.add(set)

	args := make([]string, len(words))
	for i, word := range words { // no value has a space or a quote in it
		args[i] = strings.NewReplacer(`"`, "", "'", "").Replace(word)
	}
	err := set.Parse(args)

	var invalid *pflag.InvalidValueError
	var noValue *pflag.ValueRequiredError
	switch {
	case errors.As(err, &invalid), errors.As(err, &noValue):
		return flagError(nil, err)
	case err != nil:
		return fmt.Errorf("%w; %s are allowed", err, flagNames(set))
	case set.NArg() > 0:
		return fmt.Errorf("%.40q is not a flag; %s are allowed, and a flag is turned off as in --overlap=false", set.Arg(0), flagNames(set))
	}

	if exit := new(cli.ExitError); errors.As(f.parse(set), &exit) {
		return exit.Err
	}
	return nil
}

func flagNames(set *pflag.FlagSet) string {
	var names []string
	set.VisitAll(func(flag *pflag.Flag) { names = append(names, "--"+flag.Name) })
	return strings.Join(names, ", ")
}

// newJob returns a job that lacks its id, its schedule and its program.
func (f *jobFlags) newJob() cronhost.Job {
	return cronhost.Job{
		Job: engine.Job{Job: cron.Job{
			Zone:       f.zone,
			Overlap:    f.overlap,
			MaxLate:    f.maxLate,
			Timeout:    f.timeout,
			Drain:      cmp.Or(f.drain, -1), // zero would be the default
			Shutdown:   f.shutdown + node.KillMargin,
			Retries:    f.retries,
			RetryDelay: f.retryDelay,
			Rerun:      f.rerun,
		}},
		ZoneGiven:     f.zoneGiven,
		Command:       guard.Command{StopSignal: f.stopSignal, Shutdown: f.shutdown},
		RawOutput:     f.rawOutput,
		PrivateOutput: f.private,
	}
}

// parseZone reads the value of --zone. Its errors are usage errors.
func parseZone(name string) (zone *time.Location, err error) {
	if name = strings.TrimSpace(name); strings.EqualFold(name, "local") {
		zone, err = cronhost.HostZone()
	} else {
		zone, err = cron.LoadZone(name)
	}
	if err != nil {
		return nil, cli.UsageErrorf("--zone: %w", err)
	}
	return zone, nil
}
