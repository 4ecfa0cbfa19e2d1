package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"highlander/cron"
)

func newCronNextCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "next {SCHEDULE | --file CRONTAB} [flags]",
		Short: "Print the next ticks of a schedule, or check a crontab",
		Long: `Next prints the next ticks of a schedule, one RFC 3339 time a line. With --file it checks
a crontab, and prints the ticks of each job with its id. It needs no cluster.`,
		Example: `  highlander cron next '30 2 * * *' --zone Europe/Berlin --after 2027-03-27T00:00:00Z -n 3
  highlander cron next --file /etc/app.crontab -n 1`,
	}
	zoneName := cmd.Flags().String("zone", "UTC", zoneUsage)
	afterText := cmd.Flags().String("after", "", "print the ticks after this `TIME`, in RFC 3339 (default: now)")
	count := cmd.Flags().IntP("count", "n", 5, "how many ticks to print")
	file := cmd.Flags().String("file", "", "print the ticks of the jobs of this `CRONTAB`")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		zone, err := parseZone(*zoneName)
		if err != nil {
			return err
		}
		after := time.Now()
		if cmd.Flags().Changed("after") {
			if after, err = time.Parse(time.RFC3339, strings.TrimSpace(*afterText)); err != nil {
				return usageErrorf("--after %.60q: a time in RFC 3339, such as 2027-03-27T00:00:00Z, is required", *afterText)
			}
		}
		if *count < 1 {
			return usageErrorf("--count %d: it must be at least 1", *count)
		}

		switch fromFile := cmd.Flags().Changed("file"); {
		case fromFile && len(args) > 0:
			return usageErrorf("--file takes the place of the schedule; give one or the other")
		case !fromFile && len(args) != 1:
			return usageErrorf("one schedule is required, in quotes, as in: highlander cron next '30 2 * * *'")
		case !fromFile:
			return printTicks(cmd.OutOrStdout(), cron.Entry{Schedule: args[0], Zone: zone}, after, *count)
		}

		tab, err := readCrontab(*file, zone)
		if err != nil {
			return err
		}
		for _, warning := range tab.Warnings {
			_, _ = fmt.Fprintln(cmd.ErrOrStderr(), "highlander:", oneLine(*file+": "+warning))
		}
		for _, entry := range tab.Entries {
			if err := printTicks(cmd.OutOrStdout(), entry, after, *count); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

// printTicks prints the next ticks of an entry, each with the entry's id if it has one.
func printTicks(w io.Writer, entry cron.Entry, after time.Time, count int) error {
	schedule, err := cron.Parse(entry.Schedule, entry.Zone)
	if err != nil {
		return usageErrorf("%w", err)
	}

	const lastYear = 9999 // of RFC 3339
	out := bufio.NewWriter(w)
	for range count {
		if after = schedule.Next(after); after.IsZero() || after.Year() > lastYear {
			break
		}
		if _, err := fmt.Fprintln(out, strings.TrimSpace(after.Format(time.RFC3339)+" "+entry.ID)); err != nil {
			return err
		}
	}
	return out.Flush()
}
