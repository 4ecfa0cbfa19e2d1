package main

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"os/exec"
	"runtime"
	"strings"
	_ "time/tzdata" // many container images have no zone data

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/help"
	"highlander/cmd/highlander/internal/cronhost"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
	"highlander/internal/base/async"
)

func newCronCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cron --id NAME --file CRONTAB [flags]",
		Short: "Run a crontab on one host at a time",
		Example: `  # On every host:
  highlander cron --id shop --file shop.cron --cluster postgres://app@db/app \
    --notify 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example'

  # A single job needs no file:
  highlander cron --id report --schedule '30 2 * * *' --zone UTC \
    --cluster postgres://app@db/app -- ./report`,
		Long: `The file is an ordinary crontab; take it away from the cron daemon. Two kinds of
comment apply to the line below them. One names the job, here shop/backup, and the
other sets its flags:

  # id: backup
  # highlander: --timeout 1h --retries 2
  30 2 * * * /srv/shop/backup

A planned time is called a tick. Each run gets HIGHLANDER_TICK (in RFC 3339),
HIGHLANDER_ID, HIGHLANDER_NODE and HIGHLANDER_TOKEN in its environment. On a server,
a tick starts at most once, unless the server loses writes or has two primaries. An
embedded cluster needs a quorum and state folders; see "highlander help clusters".

Four defaults differ from cron: outside UTC you name the zone (--zone), a tick is
skipped while the previous run is going (--overlap), the latest tick runs late after
downtime on the same day (--max-late), and output is logged (--raw-output).

At SIGINT, SIGTERM or SIGHUP, runs have the --drain time to finish, and then get the
stop signal. A second SIGINT or SIGTERM kills them.

` + notifyHelp,
		Annotations: help.UsualFlags("id", "file", "cluster", "zone", "notify"),
		Args:        cobra.ArbitraryArgs,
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
			return node.Cron(cmd.Context(), cfg, flags.config(cfg.Log, cmd.ErrOrStderr()))
		})
	}
	cmd.AddCommand(newCronNextCommand(), newCronListCommand())
	cmd.AddCommand(newCronRequestCommands()...)
	return cmd
}

// cronFlags is the command line of "highlander cron". It does not change after parse.
type cronFlags struct {
	nodeFlags // id is that of the job, or the name of the crontab

	schedule string
	file     string
	maxRuns  int
	checks   checkFlags
	jobFlags

	// checkOnly is set by "cron next", which may run on another host than the jobs. What this host
	// lacks is then a warning.
	checkOnly bool

	// Set by parse.
	tab      *cronhost.File   // nil without --file
	content  cronhost.Content // of tab
	jobs     []cronhost.Job
	warnings []cronhost.Warning // about the crontab or the schedule
}

func addCronFlags(cmd *cobra.Command) *cronFlags {
	f := &cronFlags{jobFlags: defaultJobFlags()}
	f.runsJobs = true
	set := cmd.Flags()
	set.SetInterspersed(false) // the flags of COMMAND are its own

	set.StringVar(&f.id, "id", "", "the `NAME` of the crontab or job, the same on every host")
	set.StringVar(&f.schedule, "schedule", "", "instead of --file, run one command on this `SCHEDULE`: five fields as in a crontab, @daily, or @every 90s")
	set.StringVar(&f.file, "file", "", "the `CRONTAB` file or directory; with --id, edits are reloaded")
	set.IntVar(&f.maxRuns, "max-runs", 0, "at most `N` runs go on at once on a node; the others wait, in the order of their ticks and lines (default: 0, no limit)")
	addSystemFlag(set)
	addClusterFlag(cmd)
	f.add(set)

	f.alarm.add(set, "a run has failed after its retries, timed out or was interrupted")
	f.checks.addOnlyIf(set, "the holder repeats it before each run, and hands over if it fails")
	f.placement.add(set)
	set.Lookup("spread").Usage += "; only with --schedule, or for a crontab without --id"
	set.StringVar(&f.http, "http", "", httpUsage)
	f.hosts.add(set)
	f.log.add(set)
	return f
}

func addSystemFlag(set *pflag.FlagSet) {
	set.Bool("system", false, "the crontab has a user column, as in /etc/crontab; --system=false says that it has none (default: detected from the file's path and content)")
}

// parse validates the flags, and the command or the crontab. Its errors are usage errors.
func (f *cronFlags) parse(cmd *cobra.Command, args []string) error {
	err := cmp.Or(
		checkSwallowedFlags(cmd),
		checkLateCluster(cmd, args),
		checkNotNegative(cmd.Flags()),
		f.checkMode(cmd, args),
		f.jobFlags.parse(cmd.Flags()),
		f.checks.parseOnlyIf(cmd.Flags()),
		f.log.check(),
		f.placement.parse(cmd.Flags()),
		f.alarm.parse(cmd.Flags()),
	)
	switch {
	case err != nil:
		return err
	case cmd.Flags().Changed("file"):
		return f.parseFile(cmd)
	}
	return f.parseCommand(cmd, args)
}

func (f *cronFlags) checkMode(cmd *cobra.Command, args []string) error {
	const example = "as in: highlander cron --id ID --schedule '30 2 * * *' --zone UTC -- COMMAND"
	given := cmd.Flags().Changed
	if given("file") {
		if given("schedule") || len(args) > 0 {
			return cli.UsageErrorf("--file takes the place of --schedule and the command; give one or the other")
		}
		return nil
	}

	switch {
	case !given("id") && !given("schedule") && len(args) > 0 && cmd.ArgsLenAtDash() < 0:
		return cli.UsageErrorf("unknown command %.40q; next, list, trigger, stop, pause, resume and reset are allowed, and a crontab follows --file", args[0])
	case !given("schedule"):
		return cli.UsageErrorf("--file or --schedule is missing, as in: highlander cron --id NAME --file CRONTAB")
	case !given("id"):
		return cli.UsageErrorf("--id is missing, %s", example)
	case len(args) == 0:
		return cli.UsageErrorf("the command is missing; write it after --, %s", example)
	case given("system"):
		return cli.UsageErrorf("--system has no effect without --file")
	}
	return nil
}

func (f *cronFlags) parseCommand(cmd *cobra.Command, args []string) error {
	if err := checkID(cmd, f.id); err != nil {
		return err
	}
	job := f.newJob()
	job.ID = f.id
	job.Schedule = f.schedule
	job.Command.Path = args[0]
	job.Command.Args = args

	if _, err := cron.Parse(job.Schedule, job.Zone); err != nil {
		if cmd.ArgsLenAtDash() < 0 && len(strings.Fields(f.schedule)) == 1 {
			return cli.UsageErrorf("--%w; are the quotes around the schedule missing?", err)
		}
		return cli.UsageErrorf("--%w", err)
	}
	// The program may be on the very volume for which --only-if waits.
	if _, err := exec.LookPath(args[0]); err != nil && f.checks.OnlyIfArgs == nil {
		return cli.UsageErrorf("the command cannot be run: %w", err)
	}

	f.jobs = []cronhost.Job{job}
	f.warnings = cronhost.ScheduleWarnings(job)
	f.refuse(cronhost.CheckZone(job), cronhost.CheckEnvironment(), cronhost.CheckCronDaemon(job))
	return nil
}

// parseFile reads the crontab for the first time. What is wrong with its content is added to the refusals.
func (f *cronFlags) parseFile(cmd *cobra.Command) error {
	if cmd.Flags().Changed("id") {
		if err := f.checkName(cmd); err != nil {
			return err
		}
	}
	f.stateName = f.file
	f.tab = &cronhost.File{Path: f.file, Name: f.id, Zone: f.zone, CheckOnly: f.checkOnly, NewJob: f.newLineJob}
	if system, err := cmd.Flags().GetBool("system"); err == nil && cmd.Flags().Changed("system") {
		f.tab.System = &system
	}

	content, err := f.tab.Load()
	if err != nil && !errors.As(err, new(cronhost.ExposedError)) {
		return cli.UsageErrorf("--file: %w", err)
	}
	f.refuse(cronhost.SplitErrors(err)...)
	f.content = content
	f.jobs, f.warnings, err = f.tab.Parse(content)
	f.refuse(cronhost.SplitErrors(err)...)
	return nil
}

// maxCrontabName leaves room for the ids of the jobs, which begin with the name.
const maxCrontabName = 64

func (f *cronFlags) checkName(cmd *cobra.Command) error {
	switch {
	case len(f.id) > maxCrontabName:
		return cli.UsageErrorf("--id %.20q...: it has %d bytes; at most %d are allowed in the name of a crontab", f.id, len(f.id), maxCrontabName)
	case strings.Contains(f.id, "/"): // the jobs of shop/eu would count as jobs of shop
		return cli.UsageErrorf("--id %q: / is not allowed in the name of a crontab, as it separates the name from the ids of the jobs", f.id)
	case f.placement.spread:
		return cli.UsageErrorf("--spread: the jobs of a crontab with --id stay on one node; leave out one of the two flags")
	}
	return checkID(cmd, f.id)
}

// logJobs logs the warnings about the crontab or the schedule.
func (f *cronFlags) logJobs(log *slog.Logger) {
	if f.tab != nil {
		f.tab.LogJobs(log, f.jobs, f.warnings)
		return
	}
	for _, warning := range f.warnings {
		log.Warn("check the schedule", "warning", warning.Text)
	}
}

// config returns what the node runs. The jobs of a crontab log their output to stderr.
func (f *cronFlags) config(log *slog.Logger, stderr io.Writer) node.CronConfig {
	cfg := node.CronConfig{ID: f.id, Jobs: f.jobs, Crontab: f.tab, Content: f.content, MaxRuns: f.maxRuns, Checks: f.checks.CheckConfig, Placement: f.placement.options}
	if f.private {
		cfg.Checks.PrivateOutput = log
	}
	if f.tab != nil {
		// The log of the node would drop lines when it falls behind.
		cfg.Output = async.AtOnce(slog.New(f.log.newHandler(stderr, slog.LevelInfo)))
	}
	return cfg
}
