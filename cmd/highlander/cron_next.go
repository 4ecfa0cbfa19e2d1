package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cronhost"
	"highlander/cron"
	"highlander/internal/crontab/engine"
)

func newCronNextCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "next {SCHEDULE | --file CRONTAB} [flags]",
		Short: "Print the next ticks of a schedule, or check a crontab",
		Long: `Next prints the next ticks of a schedule in RFC 3339, one per line. With --file it
checks a crontab, and prints the ticks of each job with the job's id. A job that
runs at each take-over shows @reboot in place of a time. If "highlander cron"
would refuse the schedule, or the crontab with the same --id, next prints the same
errors, and exits with 2.

Next needs no cluster, so you can run it in CI. A user, shell or program that is
missing on this host causes only a warning. Next also accepts the job flags of
"highlander cron", such as --retries, because the flags in a crontab's comments
may depend on them.`,
		Example: `  highlander cron next --id shop --file shop.cron -n 1
  highlander cron next '30 2 * * *' --zone Europe/Berlin`,
	}
	flags := &cronFlags{jobFlags: defaultJobFlags(), checkOnly: true}
	set := cmd.Flags()
	flags.add(set)
	set.VisitAll(func(flag *pflag.Flag) { flag.Hidden = flag.Name != "zone" })
	afterText := set.String("after", "", "print the ticks after this `TIME`, in RFC 3339 (default: now)")
	count := set.IntP("count", "n", 5, "how many ticks to print")
	set.StringVar(&flags.file, "file", "", "print the ticks of the jobs of this `CRONTAB`")
	set.StringVar(&flags.id, "id", "", "the `NAME` of the crontab, which is the prefix of the ids of its jobs")
	addSystemFlag(set)

	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		after := time.Now()
		if set.Changed("after") {
			if after, err = time.Parse(time.RFC3339, strings.TrimSpace(*afterText)); err != nil {
				return cli.UsageErrorf("--after %.60q: a time in RFC 3339, such as 2027-03-27T00:00:00Z, is required", *afterText)
			}
		}
		if *count < 1 {
			return cli.UsageErrorf("--count %d: it must be at least 1", *count)
		}
		if err := flags.parseNext(cmd, args); err != nil {
			return err
		}

		flags.refuse(checkRepeats(set)...)
		flags.printNotes(cmd.ErrOrStderr())
		for _, job := range flags.jobs {
			job.ID = engine.JobID(flags.id, job.ID)
			if err := cronhost.PrintTicks(cmd.OutOrStdout(), job, after, *count); err != nil {
				return err
			}
		}
		return cli.UsageErrors(flags.refusals)
	}
	return cmd
}

// parseNext is parse for "cron next".
func (f *cronFlags) parseNext(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	if err := cmp.Or(checkSwallowedFlags(cmd), f.jobFlags.parse(cmd.Flags())); err != nil {
		return err
	}

	switch {
	case given("file") && len(args) > 0:
		return cli.UsageErrorf("--file takes the place of the schedule; give one or the other")
	case given("file"):
		return f.parseFile(cmd)
	case len(args) != 1:
		return cli.UsageErrorf("one schedule is required, in quotes, as in: highlander cron next '30 2 * * *' --zone UTC")
	case given("id") || given("system"):
		return cli.UsageErrorf("--id and --system have no effect without --file")
	}

	job := f.newJob()
	job.Schedule = args[0]
	if _, err := cron.Parse(job.Schedule, job.Zone); err != nil {
		return cli.UsageErrorf("%w", err)
	}
	f.jobs, f.warnings = []cronhost.Job{job}, cronhost.ScheduleWarnings(job)
	f.refuse(cronhost.CheckZone(job))
	return nil
}

// printNotes prints the warnings, and explains @reboot.
func (f *cronFlags) printNotes(w io.Writer) {
	notes := slices.Clip(f.warnings)
	if slices.ContainsFunc(f.jobs, func(job cronhost.Job) bool { return cronhost.KindOf(job).RunsAtTakeOver }) {
		notes = append(notes, cronhost.Warning{File: f.file, Text: "@reboot has no ticks: such a job runs on one node, whenever that node takes it over"})
	}
	for _, note := range notes {
		if note.File != "" {
			note.Text = note.File + ": " + note.Text
		}
		_, _ = fmt.Fprintln(w, "highlander:", cli.OneLine(note.Text))
	}
}
