package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
	_ "time/tzdata" // many container images have no zone data

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
	"highlander/cmd/highlander/internal/pool"
	"highlander/cmd/highlander/internal/target"
	"highlander/cron"
	"highlander/internal/async"
	"highlander/internal/retry"
	"highlander/metrics"
	"highlander/ui"
)

func newCronCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cron {--id ID --schedule SCHEDULE -- COMMAND [ARG...] | --file CRONTAB} [flags]",
		Short: "Run a command, or a crontab, on schedule on one node of the cluster",
		Long: `Cron runs a command at each tick of its schedule, on one node. Start it the same way on
every node. With --file it runs all jobs of a crontab, and logs their output. A command
finds HIGHLANDER_TICK (its planned time, in RFC 3339), HIGHLANDER_ID, HIGHLANDER_NODE
and HIGHLANDER_TOKEN in its environment.

Where a server keeps the leases, a tick starts at most once, and a tick that did not run
or finish is recorded. An embedded cluster keeps that record in memory: each side of a
netsplit runs the jobs, and the record is lost when all nodes stop.

After an outage, the latest tick runs late and earlier ones count as missed. A tick is
skipped while the last run is still going. At SIGINT, SIGTERM or SIGHUP, runs get --drain
to finish before they are told to stop; a second SIGINT or SIGTERM kills them.`,
		Example: `  highlander cron --id report --schedule '30 2 * * *' --zone Europe/Berlin -- ./report
  highlander cron --file /etc/app.crontab --cluster postgres://app@db.internal/jobs
  highlander cron next '30 2 * * *' --zone Europe/Berlin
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
		log := flags.log.newLogger(cmd.ErrOrStderr())
		defer async.Flush(log, async.FlushTime)

		cluster, err := nodeClusterOf(cmd, log)
		if err != nil {
			return err
		}
		for _, warning := range flags.warnings {
			log.Warn("check the crontab", "file", flags.file, "warning", warning)
		}

		n := &cronNode{flags: flags, cluster: cluster, log: log}
		if flags.file != "" {
			// Not through log, which drops lines when it falls behind.
			n.output = slog.New(flags.log.newHandler(cmd.ErrOrStderr(), slog.LevelInfo))
		}
		return n.run(cmd.Context())
	}
	cmd.AddCommand(newCronNextCommand(), newCronListCommand())
	cmd.AddCommand(newCronRequestCommands()...)
	return cmd
}

// cronNode is one execution of "highlander cron".
type cronNode struct {
	flags   *cronFlags
	cluster *target.Cluster
	log     *slog.Logger
	output  *slog.Logger // for what the commands print; nil: they have highlander's streams

	// Set by run.
	node *node.Node
	kill context.Context // ends at the second signal
}

// run starts the node, and serves until a signal.
func (n *cronNode) run(ctx context.Context) error {
	serving, stop := context.WithCancel(ctx)
	defer stop()
	killing, kill := context.WithCancel(ctx)
	defer kill()
	n.kill = killing

	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as with nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)

	var err error
	if n.node, err = launchNode(ctx, n.cluster, n.flags.http, n.log); err != nil {
		return err
	}
	defer n.node.Close()
	n.node.Go(func(ctx context.Context) { n.handleSignals(ctx, signals, stop, kill) })
	return n.serve(serving)
}

func (n *cronNode) handleSignals(ctx context.Context, signals <-chan os.Signal, stop, kill func()) {
	var stoppedAt time.Time
	for {
		select {
		case sig := <-signals:
			switch {
			case stoppedAt.IsZero():
				stoppedAt = time.Now()
				stop()
				n.node.Systemd.Stopping(n.flags.drain + n.flags.shutdown)
				n.log.Info("stopping at a signal", "signal", sig.String())
			case sig != syscall.SIGHUP && time.Since(stoppedAt) >= signalWithin:
				n.log.Warn("killing the commands at the second signal", "signal", sig.String())
				kill()
			}
		case <-ctx.Done():
			return
		}
	}
}

// serve joins the cluster and serves all jobs, until ctx ends or one of them cannot be served.
func (n *cronNode) serve(ctx context.Context) error {
	cluster, guarded, err := n.node.Join(ctx)
	switch {
	case errors.Is(err, context.Canceled): // by a signal
		return nil
	case err != nil:
		return err
	}

	guards, err := pool.Start(pool.Options{Guard: guarded, Logger: n.log, Output: n.output, Stdout: os.Stdout, Stderr: os.Stderr})
	if err != nil {
		return err
	}
	defer guards.Close()

	var schedulers []*cron.Scheduler
	var singletons []*highlander.Singleton
	for _, job := range n.flags.jobs {
		job.Logger = n.log
		job.Run = func(ctx context.Context) error { return n.runCommand(ctx, guards, job) }
		s := cron.Wrap(cluster, job.Job, n.flags.placement.options...)
		schedulers = append(schedulers, s)
		singletons = append(singletons, s.Singleton())
	}
	n.node.SetPages(ui.HealthOfAll(singletons...), metrics.Of(singletons...), metrics.OfJobs(cluster, schedulers...))

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	n.node.Go(func(context.Context) { n.reportReady(ctx, singletons[0]) })
	ended := make(chan error)
	for _, s := range schedulers {
		go func() { ended <- s.Serve(ctx) }()
	}
	for range schedulers {
		if end := <-ended; err == nil && !errors.Is(end, highlander.ErrShutdown) {
			err = end
			stop()
		}
	}
	return err
}

// reportReady tells systemd when the cluster has answered.
func (n *cronNode) reportReady(ctx context.Context, s *highlander.Singleton) {
	for retry.Sleep(ctx, statusInterval) {
		if s.Status().Known {
			n.node.Systemd.Report(true, fmt.Sprintf("scheduled jobs: %d", len(n.flags.jobs)))
			return
		}
	}
}

// runCommand runs the command of a job once. It is a cron.Job.Run.
func (n *cronNode) runCommand(ctx context.Context, guards *pool.Pool, job cronJob) error {
	lease, _ := highlander.FromContext(ctx)
	command := job.command
	command.Env = job.environ(lease, cron.TickOf(ctx))

	exit, err := guards.Run(ctx, pool.Request{ID: job.ID, Command: command, Deadline: func() time.Time {
		if n.kill.Err() != nil {
			return time.Now()
		}
		return deadline(lease.Expires(), n.cluster.Patience())
	}})

	killed := errors.Is(err, guard.ErrDeadline) || errors.Is(err, guard.ErrGuardDied)
	switch {
	case killed && exit.BeforeDeadline: // it had ended by itself
	case killed && n.kill.Err() != nil:
		return fmt.Errorf("%w by a second signal", cron.ErrInterrupted)
	case killed:
		return fmt.Errorf("%w: %w", cron.ErrInterrupted, err)
	case err != nil:
		return err
	}
	if exit.Code != 0 {
		return exit
	}
	return nil
}
