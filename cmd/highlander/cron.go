package main

import (
	"errors"
	"io"
	"log/slog"
	"runtime"
	_ "time/tzdata" // many container images have no zone data

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/node"
	"highlander/cmd/highlander/internal/runner"
)

func newCronCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cron --id ID {--file CRONTAB | --schedule SCHEDULE -- COMMAND [ARG...]} [flags]",
		Short: "Run a crontab, or a command, on schedule on one node of the cluster",
		Long: `Cron runs the jobs of a crontab, or one command, at their ticks on one node. Start it the
same way on every node. A command finds HIGHLANDER_TICK (its planned time, in RFC 3339),
HIGHLANDER_ID, HIGHLANDER_NODE and HIGHLANDER_TOKEN in its environment.

With --id and --file, one node runs its version of the crontab, and logs the output of the
jobs, whose ids begin with ID/. No edit, rollout or rollback repeats a tick. The file is
reloaded when it changes and at SIGUSR2; a bad file leaves the old one running. A comment
such as "# highlander: --overlap --timeout 10m" sets flags for the line below it.

With --file alone, each job is placed by itself, and only SIGUSR2 reloads the file. A line
without an id comment then runs twice while an edit of it is rolled out.

Where a server keeps the leases, a tick starts at most once, and a tick that did not run
or finish is recorded. An embedded cluster keeps that record in memory: each side of a
netsplit runs the jobs, and the record is lost when all nodes stop.

After an outage, the latest tick runs late and earlier ones count as missed. A tick is
skipped while the last run is still going, unless --overlap is given. At SIGINT, SIGTERM
or SIGHUP, runs and their background processes get --drain to finish before they are told
to stop; a second SIGINT or SIGTERM kills them.`,
		Example: `  highlander cron --id shop --file /etc/shop.crontab --cluster postgres://app@db.internal/jobs
  highlander cron --id report --schedule '30 2 * * *' --zone Europe/Berlin -- ./report
  highlander cron next --file /etc/shop.crontab
  highlander cron list`,
		Args: cobra.ArbitraryArgs,
	}
	flags := addCronFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if runtime.GOOS == "windows" {
			return errors.New("cron does not run commands on Windows yet; a Go program can use package cron there")
		}
		if err := flags.parse(cmd, args); err != nil {
			return err
		}
		return flags.withNode(cmd, func(cfg node.Config) error {
			flags.logJobs(cfg.Log)

			return runner.Cron(cmd.Context(), cfg, flags.config(cmd.ErrOrStderr()))
		})
	}
	cmd.AddCommand(newCronNextCommand(), newCronListCommand())
	cmd.AddCommand(newCronRequestCommands()...)
	return cmd
}

// logJobs logs the warnings about the crontab or the schedule.
func (f *cronFlags) logJobs(log *slog.Logger) {
	if f.tab != nil {
		f.tab.LogJobs(log, f.jobs, f.warnings)
		return
	}
	for _, warning := range f.warnings {
		log.Warn("check the schedule", "warning", warning)
	}
}

// config returns what the node runs. The jobs of a crontab log their output to stderr.
func (f *cronFlags) config(stderr io.Writer) runner.CronConfig {
	cfg := runner.CronConfig{Jobs: f.jobs, Crontab: f.tab, Content: f.content, Placement: f.placement.options, OnFailure: f.onFailure}
	if f.tab != nil {
		// The log of the node would drop lines when it falls behind.
		cfg.Output = slog.New(f.log.newHandler(stderr, slog.LevelInfo))
	}
	return cfg
}
