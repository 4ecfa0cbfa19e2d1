package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/statusview"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// cronRequestTimeout is long enough for a take-over.
const cronRequestTimeout = 30 * time.Second

// cronRequest is a subcommand that asks something of the holder of a job.
type cronRequest struct {
	name, short, long string
	send              func(*cron.Client, context.Context, string) error
	done              string // printed after the id
	ifForgotten       string // a warning, if a restart of all nodes would undo the effect
}

func newCronRequestCommands() (commands []*cobra.Command) {
	for _, request := range []cronRequest{{
		name:  "trigger",
		short: "Run a job now",
		long: `Trigger starts a run on the job's holder, even if the job is paused. It fails
if a run is in progress and runs may not overlap. If the holder is at its
--max-runs or Set.MaxRuns, the run is queued.

The run's HIGHLANDER_TICK is the present time. With --tick, it is a past tick of
the job, as "cron list" prints it, so the run repairs that period. That does not
change which ticks are due, or clear the failure of a later tick.

With --wait, it follows that run through its queue and its retries, prints the
outcome, and exits with 0 only after a success. Ctrl-C ends only the wait. It gives
up after 2 minutes without an answer, or 30 seconds without a node that can run it.`,
		send: (*cron.Client).Trigger,
		done: "was triggered",
	}, {
		name:  "stop",
		short: "Stop the current runs of a job",
		long: `Stop sends the stop signal to all runs of a job, to their background processes and
to the daemons that its runs have left, and SIGKILL after the job's --shutdown
time. The runs are recorded as interrupted, and are neither retried nor rerun. The
next tick runs as usual. If the job only has a queued run, that run is missed.
Stop fails if there is nothing to stop.`,
		send: (*cron.Client).Stop,
		done: "was told to stop",
	}, {
		name:  "pause",
		short: "Pause a job, or a whole crontab or set",
		long: `Pause prevents the ticks of a job from starting until the job is resumed, on every
node and across restarts. It does not stop a run that is in progress. An embedded
cluster without state folders forgets the pause when all nodes restart.

With --for, the pause ends by itself, and "highlander status" says when. Each
pause replaces the previous pause of the same ID.

If ID names a crontab or a set, all of its jobs are paused, including jobs that
are added later.`,
		send: (*cron.Client).Pause,
		done: "is paused",
		ifForgotten: "the cluster lacks state folders that work and last, and without them a restart of all nodes forgets the pause; " +
			"check that each node has state=DIR in its gossip:// URL, and a disk that answers and has room",
	}, {
		name:  "resume",
		short: "Resume a paused job, crontab or set",
		long: `Resume lets a paused job run again from its next tick. The job does not catch up
on the ticks of the pause. Resume names them, and "cron trigger --tick" runs one.

When you resume a crontab or a set, jobs that were paused individually stay paused.
You cannot resume a single job while its whole crontab or set is paused.`,
		send: (*cron.Client).Resume,
		done: "is resumed",
	}, {
		name:  "reset",
		short: "Acknowledge the failure of a job",
		long: `Reset acknowledges that a job has failed, timed out, was interrupted or has missed
a tick, for example after you have done its work by hand. It starts and stops
nothing. The history keeps the failure, but status, the page and the metrics no
longer report it, and --notify sends a recovery that says "acknowledged". The next
failure is reported again. If ID names a crontab or a set, each of its jobs that
needs it is reset.

Reset also unblocks a job whose last tick is in the future, because a clock was
far ahead. Correct the clocks first. The job then continues from the current time,
so a tick may start a second time. And reset discards a checkpoint that the job
cannot read. It fails if there is nothing to reset.`,
		send: (*cron.Client).Reset,
		done: "was reset",
	}} {
		commands = append(commands, request.command())
	}
	return commands
}

func (r cronRequest) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     r.name + " ID [flags]",
		Short:   r.short,
		Long:    r.long + "\n\nThe holder has to save the change within " + cronRequestTimeout.String() + ".",
		Example: "  highlander cron " + r.name + " shop/backup",
		Args:    cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	var flags requestFlags
	flags.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := flags.applyTo(r, cmd.Flags())
		if err != nil {
			return err
		}
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			id := args[0]
			switch {
			case flags.waits:
				trigger := func(ctx context.Context) error { return r.deliver(ctx, c, id) }
				return triggerAndWait(ctx, id, trigger, c.Inspect, cmd.OutOrStdout(), cmd.ErrOrStderr())
			case r.name == "resume":
				return r.runAndNameTicks(ctx, cmd, c, id)
			}
			return r.run(ctx, cmd, c, id)
		})
	}
	return cmd
}

// requestFlags are the flags that only some requests have.
type requestFlags struct {
	waits    bool
	tick     time.Time
	pauseFor time.Duration
}

func (f *requestFlags) add(cmd *cobra.Command) {
	switch set := cmd.Flags(); cmd.Name() {
	case "trigger":
		set.BoolVar(&f.waits, "wait", false, "wait for the end of the run, and print its outcome")
		set.TimeVar(&f.tick, "tick", time.Time{}, []string{time.RFC3339}, "run the past tick at `TIME`, such as 2027-03-01T02:30:00+01:00")
	case "pause":
		set.DurationVar(&f.pauseFor, "for", 0, "end the pause after this long (default: at cron resume)")
	}
}

// applyTo returns the request as the flags change it. Its errors are usage errors.
func (f *requestFlags) applyTo(r cronRequest, set *pflag.FlagSet) (cronRequest, error) {
	switch {
	case set.Changed("tick"):
		r.send = func(c *cron.Client, ctx context.Context, id string) error { return c.TriggerTick(ctx, id, f.tick) }
	case set.Changed("for") && f.pauseFor <= 0:
		return r, cli.UsageErrorf("--for %v: it must be above zero", f.pauseFor)
	case set.Changed("for"):
		end := time.Now().Add(f.pauseFor)
		r.send = func(c *cron.Client, ctx context.Context, id string) error { return c.PauseUntil(ctx, id, end) }
		r.done += " until " + problems.Time(end)
	}
	return r, nil
}

// run delivers the request, and prints its effect.
func (r cronRequest) run(ctx context.Context, cmd *cobra.Command, c *target.Cluster, id string) error {
	if err := r.deliver(ctx, c, id); err != nil {
		return err
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), cli.OneLine(id), r.done)
	if err == nil && r.ifForgotten != "" && c.ForgetsAtRestart(ctx) {
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "highlander:", r.ifForgotten)
	}
	return err
}

// runAndNameTicks is run for a resume. It also prints the ticks that fell into the pause.
func (r cronRequest) runAndNameTicks(ctx context.Context, cmd *cobra.Command, c *target.Cluster, id string) error {
	before, err := c.Inspect(ctx)
	if err != nil {
		return err
	}
	if err := r.run(ctx, cmd, c, id); err != nil {
		return err
	}
	after, err := c.Inspect(ctx)
	if err != nil {
		return fmt.Errorf("read the ticks of the pause: %w", err)
	}

	list := func(report highlander.Report) statusview.JobList {
		return statusview.NewJobList(report, []string{id}, time.Now())
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), statusview.PausedTicksText(list(before), list(after)))
	return err
}

// deliver sends the request to the holder of id, and waits until the holder has saved its effect.
func (r cronRequest) deliver(ctx context.Context, c *target.Cluster, id string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, cronRequestTimeout, fmt.Errorf("gave up after %v", cronRequestTimeout))
	defer cancel()
	err := r.send(&cron.Client{Inspect: c.Inspect, Send: c.Send}, ctx, id)
	switch {
	case errors.Is(err, cronline.ErrWholeCrontab):
		return fmt.Errorf(`%.80q is a crontab, and %s takes one job, as NAME/ID; "highlander cron list" shows the jobs`, id, r.name)
	case errors.Is(err, cronline.ErrWholeSet):
		return fmt.Errorf(`%.80q is a set, and %s takes one job, as SET/ID; "highlander cron list SET" shows the jobs`, id, r.name)
	case errors.Is(err, highlander.ErrUnknownID), errors.Is(err, cron.ErrNotJob):
		return noSuchJob(id)
	case errors.Is(err, cron.ErrNotAhead):
		return fmt.Errorf(`%.80q has no failure to acknowledge; to end a run that hangs, use "highlander cron stop"`, id)
	}
	return err
}
