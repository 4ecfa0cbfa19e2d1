package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
	"highlander/metrics"
	"highlander/ui"
)

// answerTimeout is how much longer than --wait the cluster may take to answer. An embedded
// node needs 4 s to find out that it is alone.
const answerTimeout = 10 * time.Second

func newRunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run --id ID [flags] -- COMMAND [ARG...]",
		Short: "Run a command on one node of the cluster",
		Long: `Run waits until this node holds the id and then runs the command. The command is
executed directly, without a shell, in a process group of its own. It inherits
highlander's open files, except a terminal as standard input, and finds
HIGHLANDER_ID, HIGHLANDER_NODE and HIGHLANDER_TOKEN in its environment.

SIGINT, SIGTERM, the --stop-signal or the end of its terminal stop the command,
release the id and exit with the command's code; a second SIGINT or SIGTERM kills
the command. Other signals, such as SIGHUP and SIGUSR1, go to its main process.

If highlander is killed, so is the command, with all that it forked. If highlander is
suspended (Ctrl-Z) or frozen, the command is killed before another node takes over:
within ` + node.FrozenAfter(node.DefaultPatience).String() + ` unless the URL has a patience=, or, where a server keeps the leases,
` + node.KillMargin.String() + ` before the lease expires.`,
		Example: `  highlander run --id hello -- sh -c 'while :; do date; sleep 1; done'
  highlander run --id mailer --backoff 30s --cluster 'gossip://10.0.0.5:7946?join=mail.internal&key-file=/etc/highlander.key' -- /usr/bin/mailer
  highlander run --id mailer --backoff 30s --cluster postgres://mailer@db.internal/jobs -- /usr/bin/mailer
  highlander run --id web --backoff 30s --stop-signal QUIT --health-url http://localhost/ -- nginx -g 'daemon off;'
  highlander run --id backup --wait 0 --restart no -- /usr/local/bin/backup
  highlander run --id migrate --restart no --stop-exit-code 143 -- ./migrate`,
	}
	flags := addRunFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if runtime.GOOS == "windows" {
			return errors.New("run does not work on Windows yet; a Go program can use the library there")
		}
		if err := flags.parse(cmd, args); err != nil {
			return err
		}
		return flags.withNode(cmd, func(cfg node.Config) error {
			r := &runner{flags: flags, cluster: cfg.Cluster, log: cfg.Log}
			return r.run(cmd.Context(), cfg)
		})
	}
	return cmd
}

// runner is one execution of "highlander run".
type runner struct {
	flags   *runFlags
	cluster node.Cluster
	log     *slog.Logger

	// Set by run.
	program *program
	node    *node.Node

	// stop stops the command and ends the run. A cause that is a *cli.ExitError is its result.
	stop context.CancelCauseFunc

	signalled atomic.Bool // a signal has stopped the run
}

// run starts the node, and serves until a signal or the end of the command.
func (r *runner) run(ctx context.Context, cfg node.Config) error {
	r.program = newProgram(r.flags.command, r.cluster.Patience(), r.log)

	serving, stop := context.WithCancelCause(ctx)
	r.stop = stop
	defer stop(nil)

	aborting, abort := context.WithCancelCause(ctx)
	defer abort(nil)

	var err error
	if r.node, err = node.Start(ctx, cfg, r.signalPolicy(abort)); err != nil {
		return err
	}
	defer r.node.Close()

	err = r.serve(serving, aborting)
	if exit := new(cli.ExitError); errors.As(context.Cause(serving), &exit) {
		return exit
	}
	if err == nil && r.signalled.Load() {
		return &cli.ExitError{Code: r.flags.stopExitCode}
	}
	return err
}

// signalPolicy stops the command at the first signal, and forwards the signals that are the
// command's own. A second signal kills the command, and calls abort.
func (r *runner) signalPolicy(abort context.CancelCauseFunc) node.SignalPolicy {
	log := r.log.With("id", r.flags.id)
	return node.SignalPolicy{
		Stop: func(sig os.Signal) {
			r.signalled.Store(true)
			r.stop(nil)
			log.Info("stopping at a signal", "signal", sig.String())
		},
		StopTime: func() time.Duration { return r.flags.command.Shutdown },
		Kill: func(sig os.Signal) {
			abort(errors.New("stopped at the second signal"))
			if r.program.running.Load() {
				log.Warn("killing the command at the second signal", "signal", sig.String())
				r.program.signal(syscall.SIGKILL)
			}
		},
		Forward:    r.program.signal,
		StopSignal: r.flags.command.StopSignal,
	}
}

// serve joins the cluster and runs the command whenever this node holds the id, until ctx ends.
// The command of --on-failure goes on until aborting ends.
func (r *runner) serve(ctx, aborting context.Context) error {
	input := guard.NewInput(r.program.inherited)
	defer input.Close()
	service := &commandService{run: r.runCommand, input: input, restart: r.flags.restart, stop: r.stop, log: r.log}
	observe, err := r.eventObserver()
	if err != nil {
		return err
	}

	cluster, guarded, err := r.join(ctx)
	switch {
	case errors.Is(err, context.Canceled): // by a signal
		return nil
	case err != nil:
		return err
	}

	if err := r.program.startGuard(guarded); err != nil {
		return err
	}
	defer r.program.close()
	checks, err := node.StartChecks(r.flags.checks.CheckConfig, r.flags.command.Dir, highlander.LeaseInfo{ID: r.flags.id, Node: cluster.Node()})
	if err != nil {
		return err
	}
	defer checks.Close()

	alarm := node.NewAlarm(aborting, r.flags.onFailure, r.log)
	defer alarm.Close()
	ctx = alarm.Watch(ctx)

	opts := append(r.flags.options(), highlander.WithLogger(r.log), highlander.WithObserver(func(e highlander.Event) {
		observe(e)
		if e.Kind == highlander.EventAcquired {
			alarm.CheckDeaths(cluster, e.ID)
		}
	}))
	singleton := highlander.Wrap(cluster, r.flags.childSpec(service), append(opts, checks.Options()...)...)
	r.node.WatchStatus(singleton, r.statusObservers()...)
	r.node.SetPages(ui.Health(singleton), metrics.Of(singleton))

	err = singleton.Serve(ctx)
	if errors.Is(err, highlander.ErrHeld) || errors.Is(err, highlander.ErrIneligible) {
		// Logged, not printed: --log-level warn keeps a skipped cron job from sending mail.
		r.log.Info("not waiting any longer", "id", r.flags.id, "cause", err)
		return &cli.ExitError{Code: r.flags.conflictExitCode}
	}
	return service.withExitCode(err)
}

// runCommand runs the command once. Meanwhile the Service of --service reaches this pod.
func (r *runner) runCommand(ctx context.Context) (exit guard.Exit, err error) {
	r.node.WhilePublished(ctx, func(ctx context.Context) { exit, err = r.program.run(ctx) })
	return exit, err
}

// join joins the cluster, which may take for ever unless --wait is given.
func (r *runner) join(ctx context.Context) (highlander.Cluster, guard.Options, error) {
	if r.flags.waitLimited {
		defer time.AfterFunc(r.answerLimit(), r.giveUpOnCluster).Stop()
	}
	return r.node.Join(ctx)
}

func (r *runner) answerLimit() time.Duration { return r.flags.wait + answerTimeout }

// giveUpOnCluster ends a run with --wait as a failure, since nobody knows whether the command runs elsewhere.
func (r *runner) giveUpOnCluster() {
	r.stop(&cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("--wait %v: no answer from the cluster within %v", r.flags.wait, r.answerLimit())})
}

func (r *runner) eventObserver() (func(highlander.Event), error) {
	var file *node.EventFile
	if r.flags.events != "" {
		var err error
		if file, err = node.OpenEventFile(r.flags.events, r.log); err != nil {
			return nil, err
		}
	}
	return func(e highlander.Event) {
		if e.Kind == highlander.EventStarted { // the command may end before the status is next read
			r.node.Systemd.Report(true, node.DescribeRunning(e.ID))
		}
		if file != nil {
			file.Write(e)
		}
	}, nil
}

func (r *runner) statusObservers() []func(highlander.Status) {
	if !r.flags.waitLimited {
		return nil
	}
	return []func(highlander.Status){outageLimiter(r.answerLimit(), r.giveUpOnCluster)}
}

// outageLimiter returns an observer that calls giveUp when this node has been waiting for limit
// without an answer from the cluster.
func outageLimiter(limit time.Duration, giveUp func()) func(highlander.Status) {
	since := time.Now()
	return func(status highlander.Status) {
		switch {
		case status.Known || status.State == highlander.Stopping:
			since = time.Now()
		case time.Since(since) >= limit:
			giveUp()
		}
	}
}
